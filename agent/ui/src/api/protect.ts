// The routes of `meshctl protect`. The agent plans each step, and the browser sends the planned request.
import { asApiError, json, url, type Params } from "./client";
import { useQuery, type Result } from "./query";
import type { PlannedRequest, ProtectionStage } from "./types";

export type Step = "observe" | "enforce" | "undo";

export interface ServiceProtection {
  Service: string;
  State: ProtectionStage;
  Public?: boolean;
  Detail?: string;
}

export interface PlannedCaller {
  Name: string;
  Source?: string;
  Direct: boolean;
  LastSeen: string;
  Count: number;
  Open?: number;
  Need: string;
  Advice?: string;
}

export interface ServicePlan {
  Service: string;
  Stage: ProtectionStage;
  Next: ProtectionStage;
  Public?: boolean;
  Except?: string[];
  Since?: string;
  Callers: PlannedCaller[];
  Gaps: string[];
  Blockers: string[];
  Notes: string[];
  Changes: { Summary: string }[];
  Request?: PlannedRequest;
  Pending: string[];
  Denied?: string;
}

export interface PortProbe {
  Node: string;
  Address: string;
  From: string;
  Result: "unknown" | "refused" | "accepted";
  Why?: string;
}

/** Earlier data is dropped if a refresh fails, because it is no evidence that a port is still closed. */
export function useProtection(): Result<{ Services: ServiceProtection[] }> {
  const result = useQuery<{ Services: ServiceProtection[] }>("mesh/protection", {
    watch: ["Intentions", "Cluster", "ACL"],
    every: 10,
  });
  return result.error ? { error: result.error } : result;
}

/** An empty list in `except` withdraws the stored exceptions. */
export const planUrl = (service: string, options: Params & { except?: string[] } = {}) =>
  url("mesh/protect", { service, ...options }) + (options.except?.length === 0 ? "&except=" : "");

/** Tries direct connections from this agent's host, and from other hosts where that is inconclusive. */
export async function verifyPorts(service: string): Promise<PortProbe[]> {
  const probeFrom = (node?: string) =>
    json<{ Probes: PortProbe[]; OtherNodes: string[] }>(url("mesh/protect/verify", { service, node }), {
      method: "POST",
    });
  const first = await probeFrom();
  let probes = first.Probes;
  for (const node of first.OtherNodes) {
    // A host can always connect to itself.
    const needsRetry = (probe: PortProbe) => probe.Result === "unknown" && probe.Node !== node;
    const unknown = probes.filter(needsRetry);
    if (!unknown.length) continue;
    const retried = await probeFrom(node).then(
      (response) => response.Probes,
      (error: unknown) => unknown.map((probe) => ({ ...probe, From: node, Why: asApiError(error).message })),
    );
    const retryOf = (probe: PortProbe) =>
      retried.find((each) => each.Node === probe.Node && each.Address === probe.Address);
    probes = probes.map((probe) => (needsRetry(probe) ? (retryOf(probe) ?? probe) : probe));
  }
  return probes;
}
