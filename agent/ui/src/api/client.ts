import { Store } from "../store";
import type { PlannedRequest, Site } from "./types";

export type Params = Record<string, string | number | boolean | string[] | undefined>;

/** Status 0 means that the agent did not respond. */
export class ApiError extends Error {
  constructor(
    readonly status: number,
    message: string,
  ) {
    super(message);
  }
}

export const asApiError = (error: unknown) =>
  error instanceof ApiError ? error : new ApiError(0, error instanceof Error ? error.message : String(error));

/** Filled in before the first render. */
export const site: Site = { Node: "", Datacenter: "", Version: "", Domain: "", DashboardURL: "" };

// One origin may proxy several meshes under different paths.
const TOKEN_KEY = `meshd.token:${location.pathname}`;
export const token = new Store(sessionStorage.getItem(TOKEN_KEY) ?? "");
token.subscribe(() => sessionStorage.setItem(TOKEN_KEY, token.value));

/** Why the user is not signed in, if that is unexpected. */
export const signInProblem = new Store("");

/** Appends the parameters that have a value. */
export function url(path: string, params: Params = {}): string {
  const pairs = Object.entries(params).flatMap(([name, values]) =>
    [values].flat().flatMap((value) => {
      if (value === undefined || value === "" || value === false) return [];
      return value === true ? name : `${name}=${encodeURIComponent(value)}`;
    }),
  );
  return pairs.length ? `${path}?${pairs.join("&")}` : path;
}

export const TIMEOUT_MS = 30_000;

interface RequestOptions {
  method?: string;
  body?: string | object;
  signal?: AbortSignal;
  secret?: string;
  /** An error status that the caller handles. */
  accept?: number;
}

/** `path` is relative to /v1/. */
export async function request(path: string, options: RequestOptions = {}): Promise<Response> {
  const { method, body, signal = AbortSignal.timeout(TIMEOUT_MS), secret = token.value } = options;
  // Names come from links, and the browser would resolve these segments to a different route.
  if (/^[^?]*\/\.\.?([/?]|$)/.test(path))
    throw new ApiError(400, 'A browser cannot open the names "." and "..".');
  const headers = new Headers(secret ? { "X-Consul-Token": secret } : {});
  const response = await fetch(`../v1/${path}`, {
    method,
    headers,
    signal,
    cache: "no-store",
    body: typeof body === "object" ? JSON.stringify(body) : body,
  }).catch(() => {
    throw new ApiError(0, "The agent is not responding.");
  });
  // A listing that the token cannot read is empty, with the reason in this header, which has UTF-8 bytes.
  const hint = response.headers.get("X-Mesh-Hint") ?? "";
  if (hint.startsWith("Permission denied"))
    throw new ApiError(403, new TextDecoder().decode(Uint8Array.from(hint, (char) => char.charCodeAt(0))));
  if (response.ok || response.status === options.accept) return response;
  const message = (await response.text()).trim();
  if (secret && secret === token.value && message.startsWith("ACL not found")) {
    signInProblem.set("Your session has expired or its token was deleted.");
    token.set("");
  }
  throw new ApiError(response.status, message || `HTTP status ${response.status}`);
}

export async function json<T>(path: string, options?: RequestOptions): Promise<T> {
  const response = await request(path, options);
  const text = await response.text();
  if (!text || response.status === 404) return null as T;
  // A key's flags have 64 bits, which a JavaScript number would round.
  return JSON.parse(path.startsWith("kv/") ? text.replace(/"Flags":\s*(\d+)/g, '"Flags":"$1"') : text) as T;
}

/**
 * Writes an object whose ModifyIndex is still `cas`, and otherwise returns false. The write is unconditional
 * until all servers are upgraded, so callers also check for a conflict first.
 */
export const compareAndSet = <T>(path: string, params: Params & { cas?: number }, options: RequestOptions) =>
  json<T | false>(url(path, params), options).catch((error: unknown) => {
    if (asApiError(error).status !== 501) throw error;
    return json<T>(url(path, { ...params, cas: undefined }), options);
  });

/** Sends a write that the agent has planned. Returns false if its object has changed since. */
export const sendPlanned = async ({ Method, Path, Body }: PlannedRequest) =>
  (await json(Path.replace(/^\/v1\//, ""), { method: Method, body: Body || undefined })) !== false;

/** Reads a stream of JSON lines until it ends or is aborted. */
export async function* jsonLines<T>(path: string, signal: AbortSignal): AsyncGenerator<T[]> {
  const reader = (await request(path, { signal })).body?.pipeThrough(new TextDecoderStream()).getReader();
  let rest = "";
  while (reader) {
    const { done, value } = await reader.read();
    if (done) return;
    const lines = (rest + value).split("\n");
    rest = lines.pop() ?? "";
    yield lines.filter((line) => line.trim()).map((line) => JSON.parse(line) as T);
  }
}
