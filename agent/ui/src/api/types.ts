// The fields of API responses that the UI reads. See docs/reference/api.md.

export type Health = "passing" | "warning" | "critical";
export type TableName =
  | "Nodes"
  | "Services"
  | "Checks"
  | "Intentions"
  | "Grants"
  | "Config"
  | "ACL"
  | "Roots"
  | "Cluster"
  | "Servers";

export interface Site {
  Node: string;
  Datacenter: string;
  Version: string;
  Domain: string;
  DashboardURL: string;
}

export interface Changes {
  Hash: string;
  Connected: boolean;
  KnownLeader: boolean;
  Tables: Record<TableName, number>;
}

export interface Rights {
  Identity: "token" | "anonymous" | "operator";
  AccessorID: string;
  Description: string;
  User?: string;
  ACLMode: string;
  KeyPrefixes: string[];
  Checks: { Allowed: boolean; Reason: string }[];
}

export interface Counts {
  Name: string;
  /** Absent if the token cannot read the node of any instance. */
  Status?: Health;
  /** The title of the worst problem, which `Status` takes into account. */
  Problem?: string;
  Instances: number;
  Passing: number;
  Warning: number;
  Critical: number;
  /** Instances in maintenance, which `Critical` includes. */
  Drained?: number;
}

export interface Check {
  Node: string;
  ServiceName: string;
  ServiceID: string;
  CheckID: string;
  Name: string;
  Status: Health;
  Output: string;
  Notes: string;
  Type?: string;
}

export interface Drain {
  Drained: boolean;
  Published: boolean;
  Requests: number;
  Connections: number;
  /** Services that have no healthy instance without the target. */
  LastOf: string[];
  Instances: {
    ID: string;
    Status: Health;
    HealthyElsewhere: number;
    Requests: number;
    Connections: number;
    DialedDirectly?: boolean;
  }[];
  /** Absent if the node runs an older release. */
  Evidence?: {
    Finished: boolean;
    QuietPeriod: string;
    Callers: DrainCaller[];
    Unattributed: number;
    Unchecked: { Instance: string; Reason: string }[];
  };
}

export interface DrainCaller {
  Instance: string;
  Name: string;
  Node: string;
  Direct: boolean;
  Member: boolean;
  Active: boolean;
}

export interface Summary {
  Stale: boolean;
  AgeSeconds: number;
  Filtered: boolean;
  TrafficKnown?: boolean;
  Services: (Counts & { Tags: string[] })[];
  Nodes: (Counts & { Address: string; Server: boolean; Version?: string; Maintenance?: boolean })[];
  Failing: Check[];
  FailingTotal: number;
}

export interface CatalogNode {
  ID: string;
  Node: string;
  Address: string;
  Version?: string;
  Meta: Record<string, string> | null;
}

export interface Service {
  ID: string;
  Service: string;
  Tags: string[] | null;
  Address: string;
  Port: number;
  Meta: Record<string, string> | null;
  Kind?: string;
  Ports?: { Port: number; MeshPort?: number }[];
  Ingress?: Ingress[];
  TaggedAddresses?: { meshd_direct?: { Address: string; Port: number } } | null;
  Proxy?: { DestinationServiceName?: string };
}

/** A listener of a service definition, or with `Gateway` the address for the listeners of an entry. */
export interface Ingress {
  Bind: string;
  Gateway?: string;
  Service?: string;
  SNI?: Record<string, string>;
  TLS?: { Certificate: string };
  Certificates?: Record<string, unknown>;
}

export interface Instance {
  Node: CatalogNode;
  Service: Service;
  Checks: Check[];
}

export interface Member {
  Name: string;
  Status: number;
  Tags: { meshd_version?: string };
}

/** Each is absent if it was not measured. */
export interface Measurements {
  /** Seconds per request or TCP turn. */
  Mean?: number;
  /** The share of a database's replies. */
  ErrorReplies?: number;
}

export interface Rates extends Measurements {
  /** `Calls` and `Errors` are zero or absent if the leader is an older release; use callsOf() and errorsOf(). */
  Calls?: number;
  Errors?: number;
  Refused: number;
  Requests: number;
  Connections: number;
  Failed: number;
  Denied: number;
  Median: number;
  P99: number;
  Sent: number;
  Received: number;
  /** TCP turns per second. Absent if it is 0. */
  Turns?: number;
  /** Not part of the response: the latest figures, which useCurrentTraffic() adds if there were calls. */
  recent?: Rates;
}

export interface Pair {
  Source: string;
  Destination: string;
}

export interface Traffic {
  From: string;
  To: string;
  StepSeconds: number;
  Filtered: boolean;
  Truncated: boolean;
  MissingReports?: number;
  Total: Rates;
  Pairs: (Rates & Pair)[];
  /** Not part of the response: the pairs that useTraffic() removes because they end at a gateway listener. */
  listeners?: (Rates & Pair)[];
  Services: (Rates & { Destination: string })[];
  Series: (Rates & { Time: string })[];
  Gaps?: { From: string; To: string }[];
  Groups?: TrafficGroup[];
}

export interface TrafficGroup extends Measurements {
  Name: string;
  Calls: number;
  Errors: number;
  /** The share of calls with a 4xx that is not in `Errors`. Absent if it is 0. */
  ClientErrors?: number;
  Retried: number;
  Median: number;
  P99: number;
  /** Seconds, by host or caller host. Absent if it was not measured. */
  RoundTrip?: number;
  /** As in `Rates`. */
  recent?: TrafficGroup;
}

export interface ProblemAction {
  Kind: string;
  Text: string;
  Command?: string;
  Source?: string;
  Destination?: string;
  Change?: number;
}

/** A figure is absent if it was not measured. */
export type HopFigures = Partial<Record<"Time" | "Errors" | "ErrorReplies" | "RoundTrip" | "Rate", number>>;

export interface ProblemHop extends Pair {
  Before: HopFigures;
  Now: HopFigures;
}

export interface Problem {
  ID: string;
  Severity: "warning" | "critical";
  Kind: string;
  Title: string;
  Cause: string;
  Service?: string;
  Node?: string;
  Since: string;
  Services: string[];
  Callers: { Name: string; Via: string; Errors: number; P99: number }[];
  Common: { Dimension: string; Value: string; Share: number; CallShare: number }[];
  Evidence: string[];
  Events: { Time: string; Kind: string; Name: string; Summary: string; Change?: number }[];
  Actions: ProblemAction[];
  Rule?: string;
  /** `Service` denies a caller, and is not failing itself. */
  Denial?: boolean;
  /** From the harmed caller to the cause. */
  Path?: ProblemHop[];
  Resource?: string;
  Silence?: { ID: string; Until: string; Why: string };
}

export interface ProblemList {
  Problems: Problem[];
  Stale: boolean;
  StaleReason: string;
  Filtered: boolean;
  UnreportedNodes: string[];
  Hash: string;
}

export interface Flow extends Pair {
  Protocol: string;
  Method?: string;
  Path?: string;
  FirstSeen: string;
  LastSeen: string;
  Count: number;
  Refused?: number;
  Audited?: number;
  Granted?: number;
  /** The verdict of the current policy. Absent if the token cannot read it. */
  Current?: "allowed" | "granted" | "audited" | "denied" | "conditional";
}

/** Connections that bypass the mesh. */
export interface DirectFlow {
  Destination: string;
  Address?: string;
  Node?: string;
  Source?: string;
  Unit?: string;
  Count: number;
  Open?: number;
}

/** What a response that rests on recorded flows reports about the record. */
export interface CallerRecord {
  /** Absent if the leader is of an older release. */
  Coverage?: {
    Since: string;
    Until: string;
    Gaps: { Text: string }[];
    /** Services whose direct connections are not counted on every host. */
    Uncounted?: string[];
    DirectSince?: string;
  };
  Direct?: DirectFlow[];
  LeftOut?: number;
}

export interface Tax {
  Cpu: number;
  Connections: number;
  Pairs: (Pair & {
    Direction: string;
    Requests: number;
    MeshMedian: number;
    MeshP99: number;
    ApplicationMedian: number;
    NetworkMedian: number;
    CpuPerThousand: number;
  })[];
}

export interface TapEvent extends Pair {
  Time: string;
  Event: string;
  Method?: string;
  Path?: string;
  Status?: number;
  Took: string;
  Reason: string;
  Endpoint?: string;
  Node?: string;
  Instance?: string;
  Lost?: number;
}

/** A host that cannot be tapped. */
export interface TapFailure {
  Node: string;
  Error: string;
}

export interface Connection extends Pair {
  Side: string;
  Peer: string;
  From: string;
  Sent: number;
  Received: number;
  Age: string;
}

export interface Finding {
  Level: "ok" | "warning" | "error";
  Check: string;
  Where: string;
  What: string;
  Fix: string;
}

export interface Diagnosis {
  Node: string;
  Findings: Finding[];
}

export interface HttpMatch {
  PathExact?: string;
  PathPrefix?: string;
  PathRegex?: string;
  Methods?: string[];
  Header?: { Name: string }[];
  QueryParam?: { Name: string }[];
}

export type ProtectionStage = "open" | "observed" | "protected";

export interface Protection {
  Stage: ProtectionStage;
  Public?: boolean;
  Except?: string[];
}

export interface Intention {
  SourceName: string;
  DestinationName: string;
  Action?: string;
  Audit?: boolean;
  Permissions?: { Action: string; HTTP?: HttpMatch }[];
  Description?: string;
  Meta?: unknown;
  JWT?: unknown;
  /** A write that omits it retains the stored one. */
  Protection?: Protection;
  UpdatedAt: string;
  ModifyIndex: number;
}

export interface Grant {
  ID: string;
  SourceName: string;
  DestinationName: string;
  Why: string;
  By: string;
  Until: string;
  EndedAt?: string;
}

export interface PreviewRequest {
  Text?: string;
  /** Deletes the intentions of this destination that `Text` omits. */
  Prune?: string;
  Intentions?: Partial<Intention>[];
  DeleteIntentions?: Partial<Intention>[];
  DefaultAction?: string;
}

export interface Entry {
  Kind: string;
  Name: string;
  ModifyIndex: number;
}

export interface PlannedRequest {
  Method: string;
  Path: string;
  Body?: string;
}

export interface Preview extends CallerRecord {
  Errors: { Line: number; Message: string }[];
  Changes: (Entry &
    PlannedRequest & { Change: string; Lines: string[]; Effects: string[]; Denied: string })[];
  Flows: { Result: string; Flow: Flow }[];
  /** Absent if each change needs its own request. */
  Requests?: PlannedRequest[];
  DirectDenied: DirectFlow[];
  FlowsTested: number;
  FlowsError: string;
  Warnings: string[];
}

interface HistoryRow {
  ID?: string;
  ModifyIndex?: number;
  Status?: string;
  Description?: string;
  Action?: string;
  Audit?: boolean;
  Permissions?: unknown[];
  Protection?: Protection;
}

export interface HistoryEntry {
  Index?: number;
  Time?: string;
  By?: string;
  Node?: string;
  Kind: string;
  Name: string;
  Before: HistoryRow | null;
  After: HistoryRow | null;
  Lines?: string[];
  /** Replaces `Lines` for a canary step. */
  Summary?: string;
  Undoable?: boolean;
}

export interface History {
  Start: string;
  Entries: HistoryEntry[];
}

export interface Rollout {
  Nodes: number;
  Applied: number;
  Behind: { Name: string; Alive: boolean }[];
  /** The version of the policy. Absent in a small cluster. */
  Index?: number;
}

export interface Cluster {
  ClusterID: string;
  Domain: string;
  Term: number;
  CommitIndex: number;
  KVBytes: number;
  KVBytesMax: number;
  Servers: { Name: string; Address: string; Role: string; Lag: number; Trouble: string }[];
}

export interface Migration {
  Phase: string;
  Source: string;
  Counts: Record<string, number>;
  ConsulHosts: number;
  Problem: string;
  StartedAt?: string;
  SyncedAt?: string;
  CompletedAt?: string;
}

export interface Autopilot {
  Healthy: boolean;
  FailureTolerance: number;
  Servers: { Name: string; Healthy: boolean }[];
}

export interface Authority {
  Roots: { ID: string; Subject: string; State: string; NotAfter: string; Nodes: number; Services: number }[];
  Behind: { Name: string }[];
}

export interface Certificates {
  Certificates: {
    SerialNumber: string;
    Node: string;
    Service: string;
    ValidBefore: string;
    RevokedAt?: string;
  }[];
  Omitted: number;
}

export interface Chain {
  Protocol: string;
  StartNode: string;
  Nodes: Record<
    string,
    {
      Routes?: { Definition: Route; NextNode: string }[];
      Splits?: { Weight: number; NextNode: string }[];
      Resolver?: { Target: string; Failover?: { Targets: string[] } };
    }
  >;
  Targets: Record<
    string,
    {
      Service: string;
      ServiceSubset: string;
      Datacenter?: string;
      Peer?: string;
      Subset?: { Filter?: string };
    }
  >;
}

export interface Target {
  Service?: string;
  ServiceSubset?: string;
}

export interface RouteFilters {
  RequestRedirect?: {
    StatusCode?: number;
    Scheme?: string;
    Host?: string;
    Path?: string;
    PrefixRewrite?: string;
  };
  DirectResponse?: { Status?: number };
  CORS?: object;
  Compression?: object;
  MaxRequestBytes?: number;
  OpenAPI?: { Name: string; Mode?: string };
  Login?: object;
  APIKey?: { Provider: string };
}

export interface Route {
  Match?: { HTTP?: HttpMatch };
  Destination?: Target &
    RouteFilters & { PrefixRewrite?: string; RequestTimeout?: string; NumRetries?: number };
}

export interface Router extends Entry {
  Routes?: Route[];
}

export interface Canary extends Target {
  Steps?: number[];
  Interval?: string;
  MinRequests?: number;
  MaxErrorIncrease?: number;
  MaxLatencyRatio?: number;
  Version?: string;
}

export interface CanaryChange {
  At: string;
  Weight: number;
  Reason: string;
}

export interface Splitter extends Entry {
  Splits?: (Target & { Weight: number })[];
  Canary?: Canary;
  CanaryStatus?: { State: string; Weight: number; History: CanaryChange[] };
}

export interface CanaryFigures {
  Calls: number;
  Failed: number;
  MedianMs: number;
  P95Ms: number;
}

export interface CanaryProgress {
  Service: string;
  Target: string;
  State: string;
  Weight: number;
  Step: number;
  Steps: number[];
  WaitingFor?: string;
  Canary?: CanaryFigures;
  Baseline?: CanaryFigures;
  ModifyIndex: number;
}

export interface KeyValue {
  Key: string;
  Value: string | null;
  Flags: string;
  Session?: string;
  ModifyIndex: number;
}

export interface AclLink {
  ID: string;
  Name: string;
}

/** A token, policy or role. */
export interface AclObject {
  ID?: string;
  AccessorID?: string;
  SecretID?: string;
  Name?: string;
  Description?: string;
  Rules?: string;
  Policies?: AclLink[];
  Roles?: AclLink[];
  ServiceIdentities?: { ServiceName: string }[];
  NodeIdentities?: { NodeName: string }[];
  TemplatedPolicies?: { TemplateName: string; TemplateVariables?: { Name?: string } }[];
  ExpirationTime?: string;
  ExpirationTTL?: string;
  ModifyIndex?: number;
}

export interface Peering {
  Name: string;
  State: string;
  Mode: string;
  Network: string;
  Role?: string;
  Reachable: boolean;
  RoundTripMillis: number;
  Error?: string;
  StaleSince?: string;
  TokenExpiresAt?: string;
  PeerServerName?: string;
  PeerServerAddresses?: string[];
  /** Absent without a leader. */
  StreamStatus?: { ImportedServices: string[] | null; ExportedServices: string[] | null };
}
