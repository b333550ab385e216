// Live reads. Components that read the same path share one query, which is dropped with its last reader.
import { useLayoutEffect, useState } from "preact/hooks";
import { Store, clock, useStore, visible } from "../store";
import { ApiError, TIMEOUT_MS, asApiError, json, token } from "./client";
import { LINK_PROBLEMS, link, tables } from "./live";
import type { TableName } from "./types";

/** If a refresh fails, both `data` and `error` are set. */
export interface Result<T> {
  data?: T;
  error?: ApiError;
  time?: number;
}

interface Options {
  /** Refresh when one of these tables changes. */
  watch?: TableName[];
  /** Refresh at this interval, in seconds. */
  every?: number;
  /** The agent can respond without a leader. */
  local?: boolean;
  accept?: number;
}

const REFRESH_MS_MIN = 500;
const RETRY_SECONDS = 5;
const ACL_POLL_SECONDS = 30;
const queries = new Map<string, Query>();
let generation = 0;

class Query extends Store<Result<unknown>> {
  private version = "";
  private finished = 0;
  private busy = false;
  private pending?: AbortController;

  constructor(
    private readonly path: string,
    readonly options: Options,
  ) {
    super({});
  }

  /** Discards the data and cancels the read in flight, which frees its connection. */
  reset() {
    this.pending?.abort();
    this.pending = undefined;
    this.version = "";
    this.set({});
  }

  /** Refreshes the data if it may be out of date. */
  async update() {
    if (this.busy || !this.listeners.size || !visible.value) return;
    const { watch = [], local, accept } = this.options;
    // Without acl:read, changes to the token's permissions are not announced.
    const every =
      this.options.every ?? (watch.includes("ACL") && !tables.value.ACL ? ACL_POLL_SECONDS : Infinity);
    const version = [link.value, generation, ...watch.map((name) => tables.value[name])].join();
    const interval = this.value.error && this.value.error.status !== 403 ? RETRY_SECONDS : every;
    const start = Date.now();
    if (version === this.version && start - this.finished < interval * 1000) return;
    this.version = version;
    this.busy = true;
    const controller = (this.pending = new AbortController());
    const timeout = setTimeout(() => controller.abort(), TIMEOUT_MS);
    let result: Result<unknown>;
    try {
      // Such a request would occupy one of the browser's connections until it timed out.
      if (!local && link.value !== "live") throw new ApiError(500, LINK_PROBLEMS[link.value]);
      result = { data: await json(this.path, { accept, signal: controller.signal }), time: Date.now() };
    } catch (thrown) {
      const error = asApiError(thrown);
      result = error.status === 403 || error.status === 404 ? { error } : { ...this.value, error };
    }
    clearTimeout(timeout);
    if (this.pending === controller) this.set(result);
    this.finished = Date.now();
    // Slow reads are repeated less often.
    const pause = Math.min(Math.max(REFRESH_MS_MIN, 2 * (this.finished - start)), RETRY_SECONDS * 1000);
    setTimeout(() => {
      this.busy = false;
      void this.update();
    }, pause);
  }
}

function updateAll() {
  for (const [path, query] of queries) {
    if (query.listeners.size) void query.update();
    else {
      query.reset();
      queries.delete(path);
    }
  }
}

export function refreshAll() {
  generation++;
  updateAll();
}

token.subscribe(() => queries.forEach((query) => query.reset()));
for (const store of [tables, link, token, visible, clock]) store.subscribe(updateAll);

const idle = new Store<Result<unknown>>({});

/** Reads `path` and keeps it current. Stays in the loading state while `path` is false. */
export function useQuery<T>(path: string | false, options: Options = {}): Result<T> {
  let query: Query | undefined;
  if (path) queries.set(path, (query = queries.get(path) ?? new Query(path, options)));
  const result = useStore(query ?? idle);
  useLayoutEffect(() => void query?.update(), [query]);
  return result as Result<T>;
}

/** When the oldest data on the screen was last known to be current. */
export function oldestData(): number {
  const times = [...queries.values()]
    .filter(({ options, value }) => !options.watch || value.error)
    .map(({ value }) => value.time ?? Infinity);
  return Math.min(Date.now(), ...times);
}

/** Tracks a write, and refreshes all queries after it. */
export function useAction() {
  const [state, setState] = useState({ busy: false, error: "" });
  function run(action: () => Promise<unknown>) {
    if (state.busy) return;
    setState({ busy: true, error: "" });
    void action()
      .then(
        () => "",
        (error: unknown) => asApiError(error).message,
      )
      .then((error) => {
        setState({ busy: false, error });
        refreshAll();
      });
  }
  return { ...state, run };
}
