// Limits the streams of all windows together. Each occupies one of the six connections that a browser allows
// per origin, and the watches of changes and problems take two more. Web Locks would not work on plain HTTP
// off loopback.

export const STREAMS_MAX = 3;

/** A stream's ID is its start time. Each new stream starts a roll call, to which all open streams respond. */
interface Presence {
  rollCall: number;
  id: number;
}

/** Registers a stream until `signal` aborts. Calls `evict` when it is no longer among the newest. */
export function registerStream(signal: AbortSignal, evict: () => void) {
  const channel = new BroadcastChannel("meshd.streams");
  const id = Date.now() + Math.random();
  const newer = new Set<number>();
  let rollCall = id;
  const announce = () => channel.postMessage({ rollCall, id } satisfies Presence);
  channel.onmessage = ({ data }: MessageEvent<Presence>) => {
    if (data.rollCall < rollCall) {
      announce();
      return;
    }
    if (data.rollCall > rollCall) {
      rollCall = data.rollCall;
      newer.clear();
      announce();
    }
    if (data.id > id) newer.add(data.id);
    if (newer.size >= STREAMS_MAX) evict();
  };
  signal.addEventListener("abort", () => channel.close());
  announce();
}
