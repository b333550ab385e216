import { useEffect, useState } from "preact/hooks";
import { asApiError, jsonLines, token, type Params } from "../api/client";
import { nodeUrl, useRights } from "../api/reads";
import { STREAMS_MAX, registerStream } from "../api/streams";
import type { TapEvent } from "../api/types";
import { Card, Empty, Loaded, Notice } from "../components/layout";
import { Table } from "../components/table";
import { Status } from "../components/text";
import { count, duration, plural, timeOfDay } from "../format";
import { useStore, visible } from "../store";
import { pairColumn } from "./rates";

const EVENTS_MAX = 1000;
const REDRAW_MS = 250;

function Outcome({ event: { Status: status, Reason, Event } }: { event: TapEvent }) {
  const tone =
    Reason !== "CONNECTED" || (status ?? 0) >= 500 ? "bad" : (status ?? 0) >= 400 ? "warn" : "good";
  return <Status state={String(status ?? Event)} tone={tone} />;
}

/** Streams one node's requests. The stream is closed while it is paused or the tab is hidden. */
export function Tap({ node, filter }: { node: string; filter: Params }) {
  const path = nodeUrl("mesh/tap", node, filter);
  const [events, setEvents] = useState<TapEvent[]>([]);
  const [paused, setPaused] = useState(false);
  const [problem, setProblem] = useState("");
  const secret = useStore(token);
  const rights = useRights(`tap:read:${node}`);
  const verdict = rights.data?.Checks[0];
  const running = useStore(visible) && !paused && verdict?.Allowed;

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
      for await (const lines of jsonLines<TapEvent>(path, controller.signal))
        batch = [...batch, ...lines].slice(-EVENTS_MAX);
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
    registerStream(controller.signal, () =>
      pause(`A browser can run ${STREAMS_MAX} taps at a time, so this one was paused for a newer one.`),
    );
    read().catch((error: unknown) => pause(asApiError(error).message));
    return () => {
      controller.abort();
      clearInterval(timer);
    };
  }, [path, running]);

  if (!verdict?.Allowed)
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
      title={`Live requests on ${node}`}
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
      <Table
        label="Requests"
        rows={events}
        empty={
          <Empty icon="traffic" title="No matching requests yet">
            Only calls to or from {node} appear here.
          </Empty>
        }
        columns={[
          { title: "Time", width: 90, cell: (event) => timeOfDay(event.Time) },
          { title: "Status", width: 100, cell: (event) => <Outcome event={event} /> },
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
            title: "Instance or reason",
            cell: (event) => (event.Reason === "CONNECTED" ? event.Endpoint : event.Reason),
          },
        ]}
      />
    </Card>
  );
}
