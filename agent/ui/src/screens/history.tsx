import { url } from "../api/client";
import { POLICY, useOperator } from "../api/reads";
import type { History } from "../api/types";
import { Filter, ParamForm, Tabs } from "../components/controls";
import { Card, Empty, Loaded, Page } from "../components/layout";
import { Ago } from "../components/text";
import { count, meshctl, search } from "../format";
import { Timeline } from "../panels/timeline";
import { useParams } from "../router";

const CHANGES_MAX = 1000;
const KINDS = [
  "intention",
  "grant",
  "service-router",
  "service-splitter",
  "service-resolver",
  "service-defaults",
  "api-gateway",
  "http-route",
  "openapi",
  "jwt-provider",
  "service",
  "check",
  "node",
  "member",
  "token",
  "policy",
  "role",
  "acl-secrets",
  "person",
  "group",
  "forwarding-host",
  "cluster",
  "exported-services",
  "peering",
  "peer-link",
  "imported-service",
];
const timeField = (label: string, required = false) => ({
  label,
  required,
  placeholder: "30m or a timestamp",
});

function useView() {
  const { tab, service, node, kind, since, at, from, to } = useParams();
  const filter = { service, node, kind };
  if (tab === "state")
    return {
      title: "State",
      path: at && url("mesh/history/state", { ...filter, at }),
      command: meshctl("history at", [at ?? "TIME"], filter),
      times: [["at", timeField("Time", true)]],
    } as const;
  if (tab === "diff")
    return {
      title: "Differences",
      path: from && url("mesh/history/diff", { ...filter, from, to }),
      command: meshctl("history diff", [from ?? "FROM", to], filter),
      times: [
        ["from", timeField("From", true)],
        ["to", timeField("To (default: now)")],
      ],
    } as const;
  return {
    title: "Changes",
    path: url("mesh/history", { ...filter, since, limit: CHANGES_MAX }),
    command: meshctl("history", [], { ...filter, since }),
    times: [["since", timeField("Since")]],
  } as const;
}

export function HistoryScreen() {
  const { tab, q } = useParams();
  const { title, path, command, times } = useView();
  const result = useOperator<History>(path ?? false, tab ? {} : { watch: POLICY, every: 10 });
  const note =
    !tab && result.data?.Entries.length === CHANGES_MAX
      ? `The latest ${count(CHANGES_MAX)}; filter to see older changes`
      : result.data && (
          <>
            The history starts <Ago time={result.data.Start} />
          </>
        );
  // A difference may combine several changes, of which undo would revert only the last.
  const entries = result.data?.Entries.map((entry) => (tab ? { ...entry, Undoable: false } : entry)) ?? [];
  return (
    <Page title="History" note="What changed, when, and who changed it" command={command}>
      <Tabs tabs={{ "": "Timeline", state: "State at a time", diff: "Compare times" }} />
      <ParamForm
        key={tab}
        submit="Show"
        fields={{
          ...Object.fromEntries(times),
          service: { label: "Service", suggest: "services", placeholder: "Any" },
          node: { label: "Node", suggest: "nodes", placeholder: "Any" },
          kind: { label: "Kind", suggest: KINDS, placeholder: "Any" },
        }}
      />
      <Card title={title} note={note} actions={<Filter label="Filter by name or author" />}>
        {path ? (
          <Loaded result={result}>
            {() => (
              <Timeline
                expand
                entries={search(entries, q, (entry) => [entry.Name, entry.Kind, entry.By].join(" "))}
              />
            )}
          </Loaded>
        ) : (
          <Empty icon="history" title="Enter a time">
            Use a duration before now, such as 30m, or a timestamp, such as 2026-05-01T12:00:00Z.
          </Empty>
        )}
      </Card>
    </Page>
  );
}
