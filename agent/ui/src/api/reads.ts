// Queries that several screens share.
import { useMemo } from "preact/hooks";
import { isActive, isListener, isPerson, remoteName } from "../format";
import { useStore } from "../store";
import { ApiError, site, url, type Params } from "./client";
import { LINK_PROBLEMS, link } from "./live";
import { useQuery, type Result } from "./query";
import type * as T from "./types";

export const CATALOG: T.TableName[] = ["Nodes", "Services", "Checks", "ACL"];
export const POLICY: T.TableName[] = ["Intentions", "Grants", "Config", "ACL", "Cluster"];

/** Reads the agent's replica, which also works without servers. */
export const useReplica = <Data>(path: string | false, watch: T.TableName[], params?: Params) =>
  useQuery<Data>(path && url(path, { ...params, stale: true }), { watch, local: true });

export const useRights = (check?: string) =>
  useQuery<T.Rights>(url("mesh/rights", { check }), { watch: ["ACL"], every: 30, local: true });

/** Skips a read that would be denied, so that an open tab does not fill the audit log with denials. */
export function usePermitted<Data>(
  check: string,
  ...[path, options]: Parameters<typeof useQuery>
): Result<Data> {
  const rights = useRights(check);
  const verdict = rights.data?.Checks[0];
  const result = useQuery<Data>((verdict?.Allowed ?? !!rights.error) && path, options);
  return verdict?.Allowed === false
    ? { error: new ApiError(403, `This view requires ${permissionText(check)}.`) }
    : result;
}

function permissionText(check: string): string {
  const [resource = "", access = "", ...name] = check.split(":");
  return `${resource}:${access}${name.length ? ` on "${name.join(":")}"` : ""}`;
}

/** Why a write is unavailable, or an empty string. */
export function useWriteBlocker(check?: string): string {
  const verdict = useRights(check).data?.Checks[0];
  const problem = LINK_PROBLEMS[useStore(link)];
  if (problem || verdict?.Allowed !== false) return problem;
  const rule = /lacks permission ([^;]+)/.exec(verdict.Reason)?.[1];
  return rule ? `Requires ${rule.replace(/'(.*?)'/, "$1")}` : verdict.Reason;
}

export const useOperator = <Data>(...args: Parameters<typeof useQuery>) =>
  usePermitted<Data>("operator:read", ...args);

/** A route that describes one node. Servers relay it unless the node is this agent's. */
export const nodeUrl = (path: string, node: string, params?: Params) =>
  url(path, { ...params, node: node !== site.Node && node });

export const useNodeQuery = <Data>(path: string, node: string, every: number, params?: Params) =>
  usePermitted<Data>(`agent:read:${node}`, nodeUrl(path, node, params), { every, local: node === site.Node });

/** Health also depends on problems, which change no table. */
export const useSummary = (only?: "services" | "nodes") =>
  useQuery<T.Summary>(url("mesh/summary", { only }), {
    watch: CATALOG,
    every: only === "nodes" ? 10 : 5,
    local: true,
  });
export const useInstances = (service: string | false) =>
  useReplica<T.Instance[]>(!!service && `health/service/${encodeURIComponent(service)}`, CATALOG);

export const directAddress = (instance: T.Instance) => instance.Service.TaggedAddresses?.meshd_direct;

/** This read covers the whole catalog, so it is skipped for a service without direct ports. */
export const useSidecars = (service: string, instances?: T.Instance[]) =>
  useReplica<T.Instance[]>(
    !!instances?.some(directAddress) && `health/connect/${encodeURIComponent(service)}`,
    CATALOG,
  );

export const useIntentions = () => useReplica<T.Intention[]>("connect/intentions", POLICY);
export const useEntries = () => useReplica<T.Entry[]>("mesh/config", POLICY);

export function useTraffic(params: Params | false): Result<T.Traffic> {
  const isSlowToChange = params && (!!params.from || params.since === "6h" || params.since === "24h");
  const result = useQuery<T.Traffic>(params && url("mesh/traffic/history", params), {
    every: isSlowToChange ? 30 : 5,
  });
  return useMemo(() => {
    const { data } = result;
    if (!data) return result;
    const isService = (row: { Destination: string }) => !isListener(row.Destination);
    const [Pairs, Services] = [data.Pairs.filter(isService), data.Services.filter(isService)];
    const listeners = data.Pairs.filter((pair) => !isService(pair));
    return { ...result, data: { ...data, Pairs, Services, listeners } };
  }, [result]);
}

/** Two steps of the traffic history, which is also how long a problem takes to clear. */
export const RECENT_SECONDS = 20;

/** Adds `recent` to all figures unless the range is zoomed, because an average lags behind an incident. */
export function useCurrentTraffic(params: Params): Result<T.Traffic> {
  const result = useTraffic(params);
  const latest = useTraffic(!params.from && { ...params, since: `${RECENT_SECONDS}s` });
  const recent = latest.error ? undefined : latest.data;
  return useMemo(() => {
    const { data } = result;
    if (!data || !recent) return result;
    function join<Row>(rows: Row[], recentRows: Row[], key: (row: Row) => string): Row[] {
      const byKey = new Map(recentRows.map((row) => [key(row), row]));
      return rows.map((row) => ({ ...row, recent: byKey.get(key(row)) }));
    }
    const joined: T.Traffic = {
      ...data,
      Total: { ...data.Total, recent: isActive(recent.Total) ? recent.Total : undefined },
      Pairs: join(data.Pairs, recent.Pairs.filter(isActive), (row) => `${row.Source} ${row.Destination}`),
      Services: join(data.Services, recent.Services.filter(isActive), (row) => row.Destination),
      Groups:
        data.Groups && join(data.Groups, recent.Groups?.filter((row) => row.Calls) ?? [], (row) => row.Name),
    };
    return { ...result, data: joined };
  }, [result, recent]);
}

export const useFlows = (params: Params) =>
  useOperator<T.CallerRecord & { Flows: T.Flow[] }>(url("mesh/flows", params), {
    watch: POLICY,
    every: 5,
  });
export const useHistory = (params: Params) =>
  useOperator<T.History>(url("mesh/history", params), { watch: POLICY, every: 10 });
export const useAutopilot = () =>
  useOperator<T.Autopilot>("operator/autopilot/health", { every: 5, accept: 429 });
export const useAuthority = () => useOperator<T.Authority>("mesh/ca", { watch: ["Roots"], every: 60 });
export const useCertificates = () =>
  useOperator<T.Certificates>("mesh/certificates", { watch: ["Roots"], every: 60 });

/** A node that runs `source`, preferably this agent's. Undefined while loading. */
export function useNodeOf(source: string): string | undefined {
  const isNode = source.startsWith("node/");
  const hasNoNode = !!remoteName(source) || isPerson(source);
  const { data, error } = useInstances(!isNode && !hasNoNode && source);
  if (hasNoNode) return site.Node;
  if (isNode) return source.slice("node/".length);
  if (source && !data && !error) return undefined;
  const alive = data?.filter((each) =>
    each.Checks.every((check) => check.ServiceID || check.Status !== "critical"),
  );
  const nodes =
    alive
      ?.filter((each) => each.Node.Version)
      .map((each) => each.Node.Node)
      .sort() ?? [];
  return nodes.includes(site.Node) ? site.Node : (nodes[0] ?? site.Node);
}
