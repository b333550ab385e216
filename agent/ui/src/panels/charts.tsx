// The charts of rates, errors and latency, with their period, zoom controls and change markers.
import { useLayoutEffect, useMemo } from "preact/hooks";
import { useProblems } from "../api/problems";
import type { Result } from "../api/query";
import { useHistory } from "../api/reads";
import type { HistoryEntry, Rates, Traffic } from "../api/types";
import { Chart, type ChartSpec } from "../components/chart";
import { Segments } from "../components/controls";
import { Dialog, dialog } from "../components/dialog";
import { Empty, Loaded, Notice } from "../components/layout";
import {
  callsOf,
  errorsOf,
  isTurns,
  latency,
  nameList,
  number,
  percent,
  plural,
  responseTime,
  timeOfDay,
} from "../format";
import {
  DEFAULT_SINCE,
  PERIODS,
  ZOOM_SECONDS_MIN,
  epochSeconds,
  rememberSince,
  resetZoom,
  usePeriod,
  zoomTo,
  type TimeRange,
  type Since,
} from "../period";
import { setParams, useParams } from "../router";
import { Timeline } from "./timeline";

type Line = ChartSpec["lines"][number];
const CONNECTIONS: Line = { value: (rates) => rates.Connections, label: "conn/s", color: "second" };
const FAILED_CALLS: Line = { value: errorsOf, label: "of calls", color: "bad" };

const CALLS: ChartSpec = {
  title: "Traffic",
  format: number,
  idleMax: 1,
  empty: "No calls",
  lines: [{ value: callsOf, label: "calls/s", color: "accent" }, CONNECTIONS],
};
const TURNS: ChartSpec = {
  ...CALLS,
  lines: [{ value: (rates) => rates.Turns ?? 0, label: "turns/s", color: "accent" }, CONNECTIONS],
};
const ERRORS: ChartSpec = {
  title: "Error rate",
  format: percent,
  idleMax: 0.01,
  empty: "No calls",
  showsLatest: true,
  lines: [FAILED_CALLS],
};
const ERROR_REPLIES: ChartSpec = {
  ...ERRORS,
  showsLatest: false,
  lines: [FAILED_CALLS, { value: (rates) => rates.ErrorReplies, label: "of replies", color: "warn" }],
};
const LATENCY: ChartSpec = {
  title: "Latency",
  format: latency,
  idleMax: 0.01,
  empty: "Not measured",
  lines: [
    { value: (rates) => rates.P99 || undefined, label: "p99", color: "accent" },
    { value: (rates) => rates.Median || undefined, label: "median", color: "second" },
  ],
};
const RESPONSE_TIME: ChartSpec = {
  ...LATENCY,
  title: "Response time",
  format: responseTime,
  showsLatest: true,
  lines: [{ value: (rates) => rates.Mean, label: "mean", color: "accent" }],
};

const chartsOf = (total: Rates) => [
  isTurns(total) ? TURNS : CALLS,
  !total.Requests && total.ErrorReplies !== undefined ? ERROR_REPLIES : ERRORS,
  total.Requests ? LATENCY : RESPONSE_TIME,
];

const PERIOD_NAMES = { "5m": "5 min", "15m": "15 min", "1h": "1 hour", "6h": "6 hours", "24h": "24 hours" };

export function Period({ longest }: { longest?: Since }) {
  const { since, zoom } = usePeriod(longest);
  const names = Object.entries(PERIOD_NAMES).filter(
    ([each]) => !longest || PERIODS[each as Since] <= PERIODS[longest],
  );
  const inUrl = useParams().since;
  useLayoutEffect(() => {
    rememberSince(since);
    // A copied link must show the same period.
    if ((inUrl ?? DEFAULT_SINCE) !== since) setParams({ since });
  }, [since, inUrl]);
  return (
    <Segments
      label="Period"
      options={Object.fromEntries(names)}
      value={zoom ? "" : since}
      onChange={(value) => setParams({ since: value, from: "", to: "" })}
    />
  );
}

export function NoTraffic({ traffic }: { traffic?: Traffic }) {
  const unreported = useProblems().data?.UnreportedNodes ?? [];
  if (traffic?.Filtered)
    return (
      <Empty icon="access" title="No traffic that you can read">
        Traffic requires service:read, and either operator:read or read access to the service's intentions.
      </Empty>
    );
  if (traffic?.Gaps?.length && !traffic.Series.length)
    return (
      <Empty icon="history" title="Traffic was not recorded in this period">
        Servers record traffic while the cluster has a leader.
      </Empty>
    );
  return (
    <Empty icon="traffic" title="No traffic in this period">
      Calls through the mesh appear within 30 seconds.
      {unreported.length > 0 &&
        ` Calls from ${nameList(unreported)} are not counted. A host reports traffic only while its agent is connected and http_config.remote_diagnostics is on.`}
    </Empty>
  );
}

/** Changes to policy, routes and registrations. Without operator:read, there are none. */
function useChanges(since: string, service?: string): HistoryEntry[] {
  const policy = useHistory({ since, service, undoable: true }).data;
  const instances = useHistory({ since, service, kind: "service" }).data;
  return useMemo(() => [...(policy?.Entries ?? []), ...(instances?.Entries ?? [])], [policy, instances]);
}

function showChanges(entries: HistoryEntry[]) {
  dialog.set(
    <Dialog title="Changes in this period">
      <div class="card">
        <Timeline entries={entries} />
      </div>
    </Dialog>,
  );
}

/** The keyboard's alternative to dragging across a chart. */
function ZoomButtons({ range: [from, to], now, zoomed }: { range: TimeRange; now: number; zoomed: boolean }) {
  const half = (to - from) / 2;
  const button = (text: string, enabled: boolean, action: () => void) => (
    <button type="button" aria-disabled={!enabled} onClick={enabled ? action : undefined}>
      {text}
    </button>
  );
  const show = (range: TimeRange) => () => zoomTo(range, now);
  return (
    <div class="segments" role="group" aria-label="Zoom">
      {button("Earlier", true, show([from - half, to - half]))}
      {button("Later", zoomed, show([from + half, to + half]))}
      {button(
        "Zoom in",
        to - from > ZOOM_SECONDS_MIN,
        show(zoomed ? [from + half / 2, to - half / 2] : [from + half, to]),
      )}
      {button("Zoom out", zoomed, show([from - half, to + half]))}
      {button("Reset zoom", zoomed, resetZoom)}
    </div>
  );
}

/** With `service`, only its changes are marked. */
export function TrafficCharts({ result, service }: { result: Result<Traffic>; service?: string }) {
  const { since, zoom } = usePeriod();
  const { data } = result;
  const now = data && !zoom ? epochSeconds(data.To) : Date.now() / 1000;
  const range: TimeRange = zoom ?? [now - PERIODS[since], now];
  const changes = useChanges(zoom ? "24h" : since, service);
  const markers = useMemo(
    () => changes.map(({ Time = "", Kind, Name }) => ({ time: epochSeconds(Time), text: `${Kind} ${Name}` })),
    [changes],
  );
  const marked = changes.filter(
    ({ Time = "" }) => epochSeconds(Time) >= range[0] && epochSeconds(Time) <= range[1],
  );
  const isEmpty = !data?.Pairs.length && !data?.listeners?.length;
  return (
    <>
      {isEmpty ? (
        <div class="card">
          <Loaded result={result}>{(traffic) => <NoTraffic traffic={traffic} />}</Loaded>
        </div>
      ) : (
        <Loaded result={result}>
          {(traffic) => (
            <>
              <Notice tone="warn">
                {traffic.Truncated &&
                  "Some service pairs are missing because a traffic history limit was reached."}
              </Notice>
              <Notice tone="warn">
                {traffic.MissingReports !== undefined &&
                  "Rates may be too low, because some hosts' reports were missing or late."}
              </Notice>
              <div class="charts">
                {chartsOf(traffic.Total).map((spec) => (
                  <Chart
                    key={spec.title}
                    {...{ spec, traffic, range, markers }}
                    period={zoom ? "in this range" : `over ${PERIOD_NAMES[since]}`}
                    isLive={!zoom}
                    onZoom={(to) => zoomTo(to, now)}
                  />
                ))}
              </div>
            </>
          )}
        </Loaded>
      )}
      {/* The controls stay while another range loads, so that they keep the keyboard focus. */}
      {(!isEmpty || !!zoom || !(data ?? result.error)) && (
        <div class="toolbar chart-controls">
          {marked.length > 0 && (
            <button class="button small marker" onClick={() => showChanges(marked)}>
              {plural(marked.length, "change")}
            </button>
          )}
          {!!data?.Gaps?.length && <span class="gap">Not recorded</span>}
          <span class={`note right ${zoom ? "" : "hint"}`}>
            {zoom ? zoom.map((time) => timeOfDay(time * 1000)).join(" to ") : "Drag across a chart to zoom"}
          </span>
          <ZoomButtons range={range} now={now} zoomed={!!zoom} />
        </div>
      )}
    </>
  );
}
