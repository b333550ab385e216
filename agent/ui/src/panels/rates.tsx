// Call rates, errors and latency as table columns, and the mesh's overhead.
import type { ComponentChildren } from "preact";
import { usePairProblem } from "../api/problems";
import { useNodeQuery } from "../api/reads";
import type { Measurements, Pair, Rates, Tax } from "../api/types";
import { Icon } from "../components/icon";
import { Card, Empty, Loaded } from "../components/layout";
import { Table, numeric, type Column } from "../components/table";
import { Facts, PairLinks, Status, pairText, toneOf, type Tone } from "../components/text";
import {
  NONE,
  callsOf,
  count,
  currentErrorsOf,
  errorsOf,
  isActive,
  isTurns,
  latency,
  percent,
  rate,
  responseTime,
} from "../format";

/** Error rates from this share up are highlighted. */
export const HIGH_ERROR_RATE = 0.01;
/** From this share up, a problem is critical. */
const SEVERE_ERROR_RATE = 0.1;

export const errorTone = (share = 0): Tone =>
  share >= SEVERE_ERROR_RATE ? "bad" : share >= HIGH_ERROR_RATE ? "warn" : "neutral";

/** A dash if there were no calls. The share is not highlighted if the `current` one shows a recovery. */
export function ErrorShare({ share, current = share }: { share?: number; current?: number }) {
  if (share === undefined) return <>{NONE}</>;
  if (Math.min(share, current ?? share) >= HIGH_ERROR_RATE)
    return <Status tone={errorTone(share)} state={percent(share)} />;
  return <span class="muted">{percent(share)}</span>;
}

/** The error share of the last seconds. Omitted if no row has one, as in a zoomed range. */
export function errorsNowColumn<Row>(rows: Row[], shareOf: (row: Row) => number | undefined): Column<Row>[] {
  const column: Column<Row> = {
    title: "Errors now",
    width: 96,
    right: true,
    value: (row) => shareOf(row) ?? -1,
    cell: (row) => <ErrorShare share={shareOf(row)} />,
  };
  return rows.some((row) => shareOf(row) !== undefined) ? [column] : [];
}

export const Measured = ({ value, format }: { value?: number; format: (value: number) => string }) =>
  value === undefined ? <span class="muted">Not measured</span> : <>{format(value)}</>;

/** `applies` is false for a row that has nothing to measure. */
export function measuredColumn<Row>(
  title: string,
  value: (row: Row) => number | undefined,
  format: (value: number) => string,
  applies: (row: Row) => boolean = () => true,
): Column<Row> {
  return {
    title,
    width: 108,
    right: true,
    value: (row) => value(row) ?? -1,
    cell: (row) =>
      value(row) !== undefined || applies(row) ? <Measured value={value(row)} format={format} /> : NONE,
  };
}

/** Omitted unless a row has them, because only Redis and PostgreSQL do. */
export function errorRepliesColumn<Row>(
  rows: Row[],
  of: (row: Row) => Measurements | undefined,
  applies?: (row: Row) => boolean,
): Column<Row>[] {
  const share = (row: Row) => of(row)?.ErrorReplies;
  return rows.some((row) => share(row) !== undefined)
    ? [measuredColumn("Error replies", share, percent, applies)]
    : [];
}

/** Moves the rows with many errors to the top, and keeps the order of the others. */
export function failingFirst<Row extends Rates>(rows: Row[]): Row[] {
  function errors(rates: Rates) {
    const share = currentErrorsOf(rates) ?? 0;
    return share >= HIGH_ERROR_RATE ? share : 0;
  }
  return rows.toSorted((a, b) => errors(b) - errors(a));
}

/** With `rows`, there are also columns for error replies and, after useCurrentTraffic(), the latest errors. */
export function rateColumns<Row>(ratesOf: (row: Row) => Rates | undefined, rows: Row[] = []): Column<Row>[] {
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
  const where = (test: (rates: Rates) => boolean) => (row: Row) => {
    const rates = ratesOf(row);
    return !!rates && test(rates);
  };
  return [
    column("Rate", 100, (r) => (isTurns(r) ? (r.Turns ?? 0) : callsOf(r)), rate),
    column(
      "Errors",
      92,
      (r) => errorsOf(r) ?? -1,
      (r) => <ErrorShare share={errorsOf(r)} current={currentErrorsOf(r)} />,
    ),
    ...errorsNowColumn(rows, (row) => {
      const recent = ratesOf(row)?.recent;
      return recent && errorsOf(recent);
    }),
    ...errorRepliesColumn(
      rows,
      ratesOf,
      where((r) => !r.Requests && isActive(r)),
    ),
    measuredColumn(
      "Mean",
      (row) => ratesOf(row)?.Mean,
      responseTime,
      where((r) => isActive(r) || r.Sent > 0),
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

export function PairProblem({ pair }: { pair: Pair }) {
  const problem = usePairProblem(pair);
  return problem ? (
    <span
      class={`status ${toneOf(problem.Severity)}`}
      role="img"
      title={problem.Title}
      aria-label={problem.Title}
    >
      <Icon name={toneOf(problem.Severity)} />
    </span>
  ) : null;
}

export const pairColumn: Column<Pair> = {
  title: "Source → destination",
  value: pairText,
  cell: (pair) => (
    <>
      <PairLinks pair={pair} /> <PairProblem pair={pair} />
    </>
  ),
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
