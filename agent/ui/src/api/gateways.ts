// Gateway configuration entries, and the query that collects those of one service.
import { sameName } from "../format";
import type { Result } from "./query";
import { POLICY, useEntries, useReplica } from "./reads";
import type { Entry, Instance } from "./types";

export interface Backend {
  Name: string;
  Weight?: number;
  Hosts?: string[];
}

export interface Listener {
  Name?: string;
  Hostname?: string;
  Port: number;
  Protocol?: string;
  TLS?: { Enabled?: boolean; Certificates?: { Kind?: string; Name: string }[] };
  Services?: Backend[];
}

/** An api-gateway or ingress-gateway entry. */
export interface GatewayEntry extends Entry {
  TLS?: { Enabled?: boolean };
  Listeners?: Listener[];
}

export interface RouteMatch {
  Path?: { Match?: string; Value?: string };
  Method?: string;
  Headers?: { Name: string }[];
  Query?: { Name: string }[];
}

/** An http-route or tcp-route entry. */
export interface RouteEntry extends Entry {
  Parents?: { Name: string; SectionName?: string }[];
  Hostnames?: string[];
  Rules?: { Matches?: RouteMatch[]; Services?: Backend[] }[];
  Services?: Backend[];
}

/** A service behind a terminating gateway. */
export interface LinkedService {
  Service: { Name: string };
  CAFile?: string;
  CertFile?: string;
  SNI?: string;
  FromWildcard?: boolean;
}

export interface Gateway {
  name: string;
  /** The kind of its entry or instances, or "ingress" if only service definitions configure it. */
  kind: string;
  /** False if the service also has an application that receives calls. */
  dedicated: boolean;
  instances: Instance[];
  entry?: GatewayEntry;
  routes: RouteEntry[];
  linked: LinkedService[];
}

const KINDS = ["api-gateway", "ingress-gateway", "terminating-gateway", "mesh-gateway"];

/** Undefined unless the service is known to be a gateway. */
export function useGateway(name: string, instances: Instance[] = []): Result<Gateway> | undefined {
  const isOwn = (entry: { Name: string }) => sameName(entry.Name, name);
  const kind =
    useEntries().data?.find((entry) => isOwn(entry) && KINDS.includes(entry.Kind))?.Kind ??
    instances.map((each) => each.Service.Kind ?? "").find((each) => KINDS.includes(each)) ??
    (instances.some((each) => each.Service.Ingress?.length) ? "ingress" : undefined);
  const isApi = kind === "api-gateway";
  const hasListeners = isApi || kind === "ingress-gateway";
  const isTerminating = kind === "terminating-gateway";
  const entries = useReplica<GatewayEntry[]>(hasListeners && `config/${kind}`, POLICY);
  const http = useReplica<RouteEntry[]>(isApi && "config/http-route", POLICY);
  const tcp = useReplica<RouteEntry[]>(isApi && "config/tcp-route", POLICY);
  const linked = useReplica<LinkedService[]>(
    isTerminating && `catalog/gateway-services/${encodeURIComponent(name)}`,
    [...POLICY, "Services"],
  );
  if (!kind) return undefined;
  const needed = isApi ? [entries, http, tcp] : hasListeners ? [entries] : isTerminating ? [linked] : [];
  const { error, time } = needed.find((result) => result.error) ?? {};
  if (needed.some((result) => !result.data)) return { error };
  const data = {
    name,
    kind,
    dedicated: instances.every(({ Service }) => !Service.Port || !!Service.Kind),
    instances,
    entry: entries.data?.find(isOwn),
    routes: [...(http.data ?? []), ...(tcp.data ?? [])].filter((route) => route.Parents?.some(isOwn)),
    linked: linked.data ?? [],
  };
  return { data, error, time };
}
