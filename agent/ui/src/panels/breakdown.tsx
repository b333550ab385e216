// The calls to a service, or between two, grouped by one dimension.
import { useCurrentTraffic } from "../api/reads";
import type { Traffic, TrafficGroup } from "../api/types";
import { Choice } from "../components/controls";
import { Card, Empty, Loaded, Notice } from "../components/layout";
import { Table, numeric, type Column } from "../components/table";
import { NodeLink, isConcrete } from "../components/text";
import { NONE, callsOf, errorsOf, latency, number, percent, responseTime } from "../format";
import { usePeriod } from "../period";
import { hrefWith, useParams } from "../router";
import { ErrorShare, HIGH_ERROR_RATE, errorRepliesColumn, errorsNowColumn, measuredColumn } from "./rates";

export const DIMENSIONS: Record<string, string> = {
  instance: "Instance",
  host: "Host",
  zone: "Zone",
  subset: "Subset",
  path: "Path",
  status: "Status",
  reason: "Reason",
  "caller-host": "Caller host",
};

const WHY_EMPTY: Partial<Record<string, string>> = {
  instance: "No instance was chosen for these calls.",
  host: "No instance was chosen for these calls.",
  zone: "No call went to an instance with a zone.",
  subset: "No call was routed to a subset.",
  path: "Only HTTP and gRPC calls have a path.",
  status: "Only HTTP and gRPC calls have a status.",
  reason: "The mesh reported no reason code for these calls.",
};

/** A value of a dimension, linked to its node if it has one. */
export function DimensionValue({ dimension, value }: { dimension: string; value: string }) {
  const [node = "", ...id] = value.split("/");
  if (!isConcrete(value) || node === "peer") return <span title={value}>{value}</span>;
  if (dimension.endsWith("host")) return <NodeLink name={value} />;
  if (dimension !== "instance" || !id.length) return <code title={value}>{value}</code>;
  return (
    <span title={value}>
      {id.join("/")} <span class="muted">on</span> <NodeLink name={node} />
    </span>
  );
}

const perSecond = (value: number) => (value ? `${number(value)}/s` : NONE);

/** Only HTTP has quantiles, only some dimensions have a mean, and only hosts have a round trip. */
function timeColumns(groups: TrafficGroup[], by: string): Column<TrafficGroup>[] {
  const column = (title: string, key: "Mean" | "RoundTrip") =>
    measuredColumn<TrafficGroup>(title, (row) => row[key], responseTime);
  const quantiles = [
    numeric<TrafficGroup>("Median", (row) => row.Median, latency, 82),
    numeric<TrafficGroup>("p99", (row) => row.P99, latency, 86),
  ];
  return [
    ...(/instance|host|path/.test(by) ? [column("Mean", "Mean")] : []),
    ...(by.endsWith("host") ? [column("Round trip", "RoundTrip")] : []),
    ...(groups.some((row) => row.P99) ? quantiles : []),
  ];
}

/** Calls that fail before an instance is chosen are in no instance's or host's row. */
function Unassigned({ traffic: { Total, Groups = [], Filtered } }: { traffic: Traffic }) {
  const assigned = Groups.reduce((sum, group) => sum + group.Calls * group.Errors, 0);
  const share = (errorsOf(Total) ?? 0) - assigned / callsOf(Total);
  return !Filtered && share >= HIGH_ERROR_RATE ? (
    <Notice tone="warn">
      {percent(share)} of calls failed without reaching an instance, and are not listed here.{" "}
      <a href={hrefWith({ by: "reason" })}>Group by reason</a>
    </Notice>
  ) : null;
}

export function Breakdown({ source, destination }: { source?: string; destination?: string }) {
  const { by: chosen = "" } = useParams();
  const by = Object.hasOwn(DIMENSIONS, chosen) ? chosen : "instance";
  const result = useCurrentTraffic({ ...usePeriod().params, source, destination, by });
  return (
    <Card
      title="Breakdown"
      note="Most errors first"
      actions={<Choice param="by" label="Group by" options={DIMENSIONS} />}
    >
      {result.data && (by === "instance" || by === "host") && <Unassigned traffic={result.data} />}
      <Loaded result={result}>
        {({ Groups = [], Pairs, Filtered }) => (
          <Table<TrafficGroup>
            label="Breakdown"
            rows={Groups}
            rowKey={(row) => row.Name}
            empty={
              Filtered ? (
                <Empty icon="access" title="No groups that you can read" />
              ) : Pairs.length ? (
                <Empty title="Nothing to group by">{WHY_EMPTY[by]}</Empty>
              ) : (
                <Empty title="No calls were recorded in this period" />
              )
            }
            columns={[
              {
                title: DIMENSIONS[by] ?? by,
                value: (row) => row.Name,
                cell: (row) => <DimensionValue dimension={by} value={row.Name} />,
              },
              numeric("Calls", (row) => row.Calls, perSecond),
              {
                title: "Errors",
                width: 92,
                right: true,
                value: (row) => row.Errors,
                cell: (row) => (
                  <ErrorShare share={row.Calls ? row.Errors : undefined} current={row.recent?.Errors} />
                ),
              },
              ...errorsNowColumn(Groups, (row) => row.recent?.Errors),
              ...(Groups.some((row) => row.ClientErrors)
                ? [numeric<TrafficGroup>("4xx", (row) => row.ClientErrors ?? 0, percent, 72)]
                : []),
              ...errorRepliesColumn(Groups, (row) => row),
              numeric("Retried", (row) => row.Retried, perSecond),
              ...timeColumns(Groups, by),
            ]}
          />
        )}
      </Loaded>
    </Card>
  );
}
