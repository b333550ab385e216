import { useEffect, useState } from "preact/hooks";
import { asApiError, jsonLines, token, url, type Params } from "../api/client";
import { nodeUrl, useRights, useTraffic } from "../api/reads";
import { STREAMS_MAX, registerStream } from "../api/streams";
import type { TapEvent, TapFailure } from "../api/types";
import { Card, Empty, Loaded, Notice } from "../components/layout";
import { Table } from "../components/table";
import { NodeLink, Status, isConcrete } from "../components/text";
import { count, duration, plural, timeOfDay } from "../format";
import { hrefWith } from "../router";
import { useStore, visible } from "../store";
import { failingFirst, pairColumn } from "./rates";

const EVENTS_MAX = 1000;
const REDRAW_MS = 250;
const CALLERS_SHOWN = 5;

function Outcome({ event: { Status: status, Reason, Event } }: { event: TapEvent }) {
  const tone =
    Reason !== "CONNECTED" || (status ?? 0) >= 500 ? "bad" : (status ?? 0) >= 400 ? "warn" : "good";
  return <Status state={String(status ?? Event)} tone={tone} />;
}

/** Calls that never reach a service are visible only on the hosts of its callers. */
function TapCallers({ service }: { service: string }) {
  const pairs = useTraffic({ since: "5m", destination: service }).data?.Pairs ?? [];
  const callers = failingFirst(pairs)
    .map((pair) => pair.Source)
    .filter((name) => isConcrete(name) && !name.includes("/"));
  return callers.length ? (
    <>
      {" "}
      To see calls that do not arrive, tap the hosts of a caller:
      {callers.slice(0, CALLERS_SHOWN).map((name, i) => (
        <span key={name}>
          {i ? ", " : " "}
          <a href={hrefWith({ hosts: name })}>{name}</a>
        </span>
      ))}
    </>
  ) : null;
}

/** One node, or all hosts of a service. */
export type TapScope = { node: string; hosts?: undefined } | { hosts: string; node?: undefined };

/** Streams requests. The stream is closed while it is paused or the tab is hidden. */
export function Tap({ scope: { node, hosts }, filter }: { scope: TapScope; filter: Params }) {
  const path = node ? nodeUrl("mesh/tap", node, filter) : url("mesh/tap", { ...filter, hosts });
  const place = node ?? `the hosts of ${hosts}`;
  const [failures, setFailures] = useState<TapFailure[]>([]);
  const [events, setEvents] = useState<TapEvent[]>([]);
  const [paused, setPaused] = useState(false);
  const [problem, setProblem] = useState("");
  const secret = useStore(token);
  const rights = useRights(node && `tap:read:${node}`);
  const verdict = rights.data?.Checks[0];
  // With several hosts, the stream names those that the token may not tap.
  const allowed = !node || verdict?.Allowed;
  const running = useStore(visible) && !paused && allowed;

  useEffect(() => {
    setEvents([]);
    setPaused(false);
  }, [path, secret]);
  useEffect(() => {
    if (!running) return;
    const controller = new AbortController();
    let batch: TapEvent[] = [];
    function flush() {
      const fresh = batch.splice(0).reverse();
      if (fresh.length) setEvents((old) => [...fresh, ...old].slice(0, EVENTS_MAX));
    }
    const timer = setInterval(flush, REDRAW_MS);
    async function read() {
      for await (const lines of jsonLines<TapEvent | TapFailure>(path, controller.signal)) {
        for (const line of lines) {
          if ("Error" in line) setFailures((old) => [...old, line]);
          else batch.push(line);
        }
        batch = batch.slice(-EVENTS_MAX);
      }
      throw new Error("The agent closed the stream.");
    }
    function pause(reason: string) {
      if (controller.signal.aborted) return;
      controller.abort();
      flush();
      setProblem(reason);
      setPaused(true);
    }
    setProblem("");
    setFailures([]);
    registerStream(controller.signal, () =>
      pause(`A browser can run ${STREAMS_MAX} taps at a time, so this one was paused for a newer one.`),
    );
    read().catch((error: unknown) => pause(asApiError(error).message));
    return () => {
      controller.abort();
      clearInterval(timer);
    };
  }, [path, running, secret]);

  if (!allowed)
    return (
      <div class="card">
        <Loaded result={rights}>
          {() => (
            <Empty icon="access" title="Permission denied">
              {verdict?.Reason}
            </Empty>
          )}
        </Loaded>
      </div>
    );
  const lost = events.reduce((sum, event) => sum + (event.Lost ?? 0), 0);
  return (
    <Card
      title={`Live requests on ${place}`}
      note={`${paused ? "Paused" : "Streaming"}, ${plural(events.length, "event")}${lost ? `, ${count(lost)} dropped` : ""}`}
      actions={
        <>
          <button class="button small" onClick={() => setEvents([])}>
            Clear
          </button>
          <button class="button small" onClick={() => setPaused(!paused)}>
            {paused ? "Resume" : "Pause"}
          </button>
        </>
      }
    >
      <Notice tone="warn">{problem}</Notice>
      {failures.map((failure, i) => (
        <Notice key={i} tone="warn">
          {failure.Node && `Cannot tap ${failure.Node}: `}
          {failure.Error}
        </Notice>
      ))}
      <Table
        label="Requests"
        rows={events}
        empty={
          <Empty icon="traffic" title="No matching requests yet">
            Only calls seen on {place} appear here.
            {hosts && hosts === filter.destination && <TapCallers service={hosts} />}
          </Empty>
        }
        columns={[
          { title: "Time", width: 90, cell: (event) => timeOfDay(event.Time) },
          { title: "Status", width: 100, cell: (event) => <Outcome event={event} /> },
          {
            title: "Seen on",
            width: 110,
            cell: ({ Node = node }) => Node && <NodeLink name={Node} />,
          },
          pairColumn,
          {
            title: "Request",
            cell: (event) => (
              <code title={event.Path}>
                {event.Method ?? "TCP"} {event.Path}
              </code>
            ),
          },
          { title: "Duration", width: 96, right: true, cell: (event) => duration(event.Took) },
          {
            title: "Reason and instance",
            cell: ({ Reason, Instance, Endpoint }) =>
              [Reason !== "CONNECTED" && Reason, Instance, Endpoint !== Instance && Endpoint]
                .filter(Boolean)
                .join(" · "),
          },
        ]}
      />
    </Card>
  );
}
