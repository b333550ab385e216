import type { ComponentChildren } from "preact";
import type { Flow, Pair } from "../api/types";
import { Notice } from "../components/layout";
import { Table, numeric } from "../components/table";
import { Ago, Status, isConcrete, pairText } from "../components/text";
import { count, plural } from "../format";
import { href } from "../router";
import { pairColumn } from "./rates";

export const requestText = (flow: Flow) =>
  flow.Method ? `${flow.Method} ${flow.Path ?? ""}` : "TCP connection";
/** The verdict of the current policy, or else the recorded one. */
export const verdictOf = (flow: Flow) =>
  flow.Current ?? (flow.Refused ? "denied" : flow.Granted ? "granted" : flow.Audited ? "audited" : "allowed");

/** Denied flows, except those that the policy now lets through, or for which the same call has succeeded since. */
export function stillDenied(flows: Flow[]): Flow[] {
  const key = (flow: Flow) => `${pairText(flow)} ${requestText(flow)}`;
  const byTime = flows.toSorted(
    (a, b) =>
      Date.parse(a.LastSeen) - Date.parse(b.LastSeen) || Date.parse(a.FirstSeen) - Date.parse(b.FirstSeen),
  );
  return [...new Map(byTime.map((flow) => [key(flow), flow])).values()]
    .filter((flow) => flow.Refused && ["denied", "conditional"].includes(verdictOf(flow)))
    .sort((a, b) => b.Count - a.Count);
}

/** Explain needs a concrete request, so the placeholders of a recorded path get a sample value. */
export const callOf = (flow: Pair & Partial<Flow>) => ({
  source: flow.Source,
  destination: flow.Destination,
  ...(flow.Method !== "other" && { method: flow.Method, path: flow.Path?.replace(/\{\*?\}|\*$/g, "1") }),
});

export const ExplainLink = ({ flow }: { flow: Pair }) =>
  isConcrete(flow.Source) && isConcrete(flow.Destination) ? (
    <a class="button small" href={href("explain", callOf(flow))}>
      Explain
    </a>
  ) : null;

export const OmittedFlows = ({ total = 0 }: { total?: number }) => (
  <Notice tone="warn">
    {total > 0 && `This list may be incomplete: the response omits ${plural(total, "flow")}.`}
  </Notice>
);

export function FlowTable({ flows, empty }: { flows: Flow[]; empty: ComponentChildren }) {
  const denied = new Set(stillDenied(flows));
  function verdict(flow: Flow) {
    if (denied.has(flow)) return <Status state="denied" />;
    if (flow.Refused && flow.Current !== "audited" && flow.Current !== "denied")
      return <span class="muted">Was denied</span>;
    if (!flow.Refused && flow.Current === "denied") return <Status state="now denied" tone="bad" />;
    // An allowed call may still fail, so it is not green.
    return verdictOf(flow) === "allowed" ? (
      <span class="muted">Allowed</span>
    ) : (
      <Status state={verdictOf(flow)} />
    );
  }
  return (
    <Table<Flow>
      label="Flows"
      rows={flows.toSorted((a, b) => Number(denied.has(b)) - Number(denied.has(a)))}
      empty={empty}
      columns={[
        { title: "Policy", width: 120, value: verdictOf, cell: verdict },
        pairColumn,
        { title: "Request", value: requestText, cell: (flow) => <code>{requestText(flow)}</code> },
        numeric("Total calls", (flow) => flow.Count, count),
        {
          title: "Last seen",
          width: 110,
          right: true,
          value: (flow) => flow.LastSeen,
          cell: (flow) => <Ago time={flow.LastSeen} />,
        },
        { title: "Actions", width: 96, right: true, cell: (flow) => <ExplainLink flow={flow} /> },
      ]}
    />
  );
}
