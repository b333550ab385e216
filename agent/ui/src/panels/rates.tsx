// Request rates, errors and latency, as charts and as table columns.
import type { ComponentChildren } from "preact";
import type { Result } from "../api/query";
import { useNodeQuery } from "../api/reads";
import type { Pair, Rates, Tax, Traffic } from "../api/types";
import { Chart, type ChartSpec } from "../components/chart";
import { Card, Empty, Loaded, Notice } from "../components/layout";
import { Table, numeric, type Column } from "../components/table";
import { Facts, PairLinks, Status, pairText } from "../components/text";
import { NONE, count, latency, number, percent, rate } from "../format";
import { useParams } from "../router";

const CHARTS: ChartSpec[] = [
  {
    title: "Traffic",
    format: number,
    idleMax: 1,
    lines: [
      { field: "Requests", label: "req/s", color: "accent" },
      { field: "Connections", label: "conn/s", color: "second" },
    ],
  },
  {
    title: "Error rate",
    format: percent,
    idleMax: 0.01,
    lines: [{ field: "Failed", label: "failed", color: "bad" }],
  },
  {
    title: "Latency",
    format: latency,
    idleMax: 0.01,
    zeroIsGap: true,
    lines: [
      { field: "P99", label: "p99", color: "accent" },
      { field: "Median", label: "median", color: "second" },
    ],
  },
];
const PERIOD_SECONDS: Partial<Record<string, number>> = { "15m": 900, "1h": 3600 };

/** Error rates from this share up are highlighted. */
export const HIGH_ERROR_RATE = 0.01;

export const NoTraffic = ({ filtered }: { filtered?: boolean }) =>
  filtered ? (
    <Empty icon="access" title="No traffic that you can read">
      Traffic requires service:read, and either operator:read or read access to the service's intentions.
      Hosts report traffic only with http_config.remote_diagnostics.
    </Empty>
  ) : (
    <Empty icon="traffic" title="No traffic in this period">
      Calls through the mesh appear within 30 seconds. A leader election resets the figures. Hosts report
      traffic only with http_config.remote_diagnostics, which is off by default on hosts upgraded from 0.1.0.
    </Empty>
  );

export function TrafficCharts({ result }: { result: Result<Traffic> }) {
  const { since = "" } = useParams();
  const { data } = result;
  if (!data?.Pairs.length)
    return (
      <div class="card">
        <Loaded result={result}>{({ Filtered }) => <NoTraffic filtered={Filtered} />}</Loaded>
      </div>
    );
  return (
    <Loaded result={result}>
      {() => (
        <>
          <Notice tone="warn">
            {data.Truncated && "Some service pairs are missing because a traffic history limit was reached."}
          </Notice>
          <div class="charts">
            {CHARTS.map((spec) => (
              <Chart key={spec.title} spec={spec} traffic={data} seconds={PERIOD_SECONDS[since] ?? 300} />
            ))}
          </div>
        </>
      )}
    </Loaded>
  );
}

function Errors({ rates }: { rates: Rates }) {
  if (rates.Failed >= HIGH_ERROR_RATE) return <Status tone="warn" state={percent(rates.Failed)} />;
  return <span class="muted">{percent(rates.Failed)}</span>;
}

export function rateColumns<Row>(ratesOf: (row: Row) => Rates | undefined): Column<Row>[] {
  const column = (
    title: string,
    width: number,
    value: (rates: Rates) => number,
    cell: (rates: Rates) => ComponentChildren,
  ): Column<Row> => ({
    title,
    width,
    right: true,
    value: (row) => {
      const rates = ratesOf(row);
      return rates ? value(rates) : -1;
    },
    cell: (row) => {
      const rates = ratesOf(row);
      return rates ? cell(rates) : NONE;
    },
  });
  return [
    column("Rate", 108, (r) => r.Requests || r.Connections, rate),
    column(
      "Errors",
      92,
      (r) => r.Failed,
      (r) => <Errors rates={r} />,
    ),
    column(
      "Median",
      82,
      (r) => r.Median,
      (r) => latency(r.Median),
    ),
    column(
      "p99",
      86,
      (r) => r.P99,
      (r) => latency(r.P99),
    ),
  ];
}

export const pairColumn: Column<Pair> = {
  title: "Source → destination",
  value: pairText,
  cell: (pair) => <PairLinks pair={pair} />,
};

export function Overhead({ node, service }: { node: string; service?: string }) {
  const tax = useNodeQuery<Tax>("mesh/tax", node, 5, { service });
  return (
    <Card title="Mesh overhead" note={`Measured on ${node} since its agent started`}>
      <Loaded result={tax}>
        {({ Pairs, Cpu, Connections }) => (
          <>
            <Facts facts={{ "Proxy CPU time": latency(Cpu), "Open connections": count(Connections) }} />
            <Table<Tax["Pairs"][number]>
              label="Overhead"
              rows={Pairs}
              empty={<Empty title="This node has proxied no matching traffic" />}
              columns={[
                pairColumn,
                { title: "Direction", value: (row) => row.Direction, width: 90 },
                numeric("Requests", (row) => row.Requests, count),
                numeric("Mesh", (row) => row.MeshMedian, latency),
                numeric("Mesh p99", (row) => row.MeshP99, latency),
                numeric("Network", (row) => row.NetworkMedian, latency),
                numeric("Application", (row) => row.ApplicationMedian, latency),
                numeric("CPU per request", (row) => row.CpuPerThousand / 1000, latency, 130),
              ]}
            />
          </>
        )}
      </Loaded>
    </Card>
  );
}
