// Watches the agent for changes. Browsers allow six connections per origin across all tabs, so only the tab
// that holds a lock uses a blocking query. Other visible tabs poll, and hidden tabs pause.
import { Store, visible } from "../store";
import { TIMEOUT_MS, asApiError, json, token, url } from "./client";
import type { Changes } from "./types";

export const link = new Store<"live" | "no-leader" | "offline">("live");
export const tables = new Store<Partial<Changes["Tables"]>>({});

export const LINK_PROBLEMS = {
  live: "",
  "no-leader": "The agent cannot reach a cluster leader.",
  offline: "The agent is not responding.",
};

const POLL_MS = 750;
const PAUSE_MS = 200;
let hash = "";
let pending: AbortController | undefined;

/** Returns the time to wait before the next poll. */
async function poll(block: boolean): Promise<number> {
  const controller = (pending = new AbortController());
  const timeout = setTimeout(() => controller.abort(), TIMEOUT_MS);
  const secret = token.value;
  try {
    const changes = await json<Changes>(url("mesh/changes", block ? { hash, wait: "20s" } : {}), {
      signal: controller.signal,
    });
    hash = changes.Hash;
    link.set(changes.Connected && changes.KnownLeader ? "live" : "no-leader");
    tables.set(changes.Tables);
    return block ? PAUSE_MS : POLL_MS;
  } catch (error) {
    hash = "";
    // An expired session or a full queue of blocking queries is not an outage.
    const isTransient = secret !== token.value || asApiError(error).status === 429;
    if (controller.signal.reason !== "restart" && !isTransient) link.set("offline");
    return POLL_MS;
  } finally {
    clearTimeout(timeout);
  }
}

/** Learns the connection state before the first reads, which would hang without a leader. */
export const connect = () => poll(false);

export const sleep = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms));

/** Lets `read` block if no other tab holds the lock. */
export const pollWithLock = async (
  lock: string,
  read: (block: boolean) => Promise<number>,
): Promise<number> =>
  isSecureContext
    ? await navigator.locks.request(lock, { ifAvailable: true }, (held) => read(held !== null))
    : await read(false);

export async function watchChanges(): Promise<never> {
  for (const store of [visible, token]) store.subscribe(() => pending?.abort("restart"));
  for (;;) await sleep(visible.value ? await pollWithLock("meshd.changes", poll) : PAUSE_MS);
}
