import type { Check, Health, HttpMatch, Rates } from "./api/types";

const compact = new Intl.NumberFormat("en", { notation: "compact", maximumSignificantDigits: 3 });
const grouped = new Intl.NumberFormat("en");

export const NONE = "–";
export const count = (value: number) => grouped.format(value);
export const number = (value: number) =>
  value > 0 && value < 0.01 ? "<0.01" : compact.format(Math.round(value * 100) / 100);
export const plural = (value: number, noun: string) => `${count(value)} ${noun}${value === 1 ? "" : "s"}`;
export const percent = (share: number) => `${number(share * 100)}%`;

/** Calls per second. */
export const callsOf = ({ Calls = 0, Requests, Connections }: Rates) => Calls || Requests || Connections;

/** Pooled TCP connections carry traffic without any new call. */
export const isActive = (rates: Rates) => callsOf(rates) > 0 || rates.Mean !== undefined;

/** Whether the traffic consists of TCP turns, such as a database's queries. */
export const isTurns = ({ Turns, Requests }: Rates) => !!Turns && !Requests;

/** The share of calls that failed or that the mesh rejected. Undefined if there were no calls. */
export function errorsOf(rates: Rates): number | undefined {
  if (rates.Calls) return rates.Errors;
  return callsOf(rates) ? Math.max(rates.Failed, rates.Refused) : undefined;
}

/** The latest error share. Without recent calls, that of the whole period. */
export const currentErrorsOf = (rates: Rates) => errorsOf(rates.recent ?? rates);

export function rate(rates: Rates): string {
  if (isTurns(rates)) return `${number(rates.Turns ?? 0)} turns/s`;
  const calls = callsOf(rates);
  return `${number(calls)} ${rates.Requests || !calls ? "req/s" : "conn/s"}`;
}

const conjunction = new Intl.ListFormat("en-GB");

/** "a, b and c", or the first five and the number of others. */
export const nameList = (names: string[]) =>
  conjunction.format(names.length > 5 ? [...names.slice(0, 5), plural(names.length - 5, "other")] : names);

export function latency(seconds: number): string {
  if (!seconds) return NONE;
  if (seconds < 0.001) return `${number(seconds * 1e6)} µs`;
  return seconds < 1 ? `${number(seconds * 1000)} ms` : `${number(seconds)} s`;
}

/** A measured time, with fewer digits than latency(). */
export const responseTime = (seconds: number) =>
  seconds < 1e-6 ? "<1 µs" : latency(Number(seconds.toPrecision(seconds >= 0.1 && seconds < 1 ? 3 : 2)));

export function bytes(value: number): string {
  for (const unit of ["B", "KiB", "MiB"]) {
    if (value < 1000) return `${number(value)} ${unit}`;
    value /= 1024;
  }
  return `${number(value)} GiB`;
}

export function span(seconds: number): string {
  if (seconds < 60) return `${Math.max(0, Math.floor(seconds))} s`;
  if (seconds < 3600) return `${Math.floor(seconds / 60)} min`;
  if (seconds < 2 * 86400) return `${Math.round(seconds / 3600)} h`;
  return seconds < 730 * 86400
    ? `${Math.round(seconds / 86400)} days`
    : `${Math.round(seconds / 86400 / 365)} years`;
}

/** Shortens an API duration such as 4.779911ms. */
export const duration = (text: string) =>
  text
    .replace(/(\.\d)\d+/, "$1")
    .replace("us", "µs")
    .replace(/m(?!s)/, "min")
    .replace(/[a-zµ]+/g, " $& ")
    .trim();
export const timeOfDay = (time: string | number) => new Date(time).toLocaleTimeString("en-GB");
export const dateTime = (time: string) =>
  new Date(time).toLocaleString("en-GB", { dateStyle: "medium", timeStyle: "short" });

/** Service and node names are case-insensitive. */
export const sameName = (a: string, b: string) => a.toLowerCase() === b.toLowerCase();

/** Agents of 0.2.0 report a gateway's HTTP listener as the destination GATEWAY:PORT, which is not a service. */
export const isListener = (destination: string) => /:\d+$/.test(destination);

/** Port 0 is omitted. */
export const hostPort = (host: string, port: number) =>
  port ? `${host.replace(/^[^[]*:.*/, "[$&]")}:${port}` : host;

function quote(word: string): string {
  if (/^[\w./:@=+-]+$/.test(word)) return word;
  // A terminal acts on pasted control characters even inside quotes.
  const escape = (char: string) => `'$'${encodeURIComponent(char).replaceAll("%", "\\x")}''`;
  return `'${word.replaceAll("'", "'\\''").replace(/\p{Cc}/gu, escape)}'`;
}

/** A meshctl command that is safe to paste into a shell. Flags without a value are omitted. */
export function meshctl(
  command: string,
  words: (string | undefined)[] = [],
  flags: Record<string, string | undefined> = {},
) {
  const options = Object.entries(flags).flatMap(([name, value]) =>
    value ? [`--${name}`, quote(value)] : [],
  );
  const operands = words.flatMap((word) => (word ? quote(word) : []));
  const rest = words.some((word) => word?.startsWith("-"))
    ? [...options, "--", ...operands]
    : [...operands, ...options];
  return ["meshctl", command, ...rest].join(" ");
}

/** Keeps the rows whose text contains every word of the filter. */
export function search<Row>(rows: Row[], filter: string | undefined, text: (row: Row) => string): Row[] {
  if (!filter) return rows;
  const words = filter.toLowerCase().split(/\s+/);
  return rows.filter((row) => {
    const lower = text(row).toLowerCase();
    return words.every((word) => lower.includes(word));
  });
}

export const SEVERITY = { critical: 0, error: 0, warning: 1, passing: 2, ok: 2, unknown: 3 };
export const worstFirst = (checks: Check[]) =>
  checks.toSorted((a, b) => SEVERITY[a.Status] - SEVERITY[b.Status]);
export const worst = (checks: Check[]): Health => worstFirst(checks)[0]?.Status ?? "passing";
export const pairs = (map: Record<string, string> | null) =>
  Object.entries(map ?? {}).map((pair) => pair.join("="));

export function matchText(match: HttpMatch = {}): string {
  return [
    match.Methods?.join(", "),
    match.PathExact ?? match.PathRegex ?? `${match.PathPrefix ?? "/"}*`,
    ...(match.Header ?? []).map((each) => `[header ${each.Name}]`),
    ...(match.QueryParam ?? []).map((each) => `[query ${each.Name}]`),
  ]
    .join(" ")
    .trim();
}

/** True for person/NAME, person/* and group/NAME. */
export const isPerson = (name: string) => /^(person|group)\//.test(name);

/** Splits "peer/west/web". Undefined for a local name. */
export function remoteName(text: string) {
  const [, peer, name] = /^peer\/([^/]+)\/(.+)$/.exec(text) ?? [];
  return peer && name ? { peer, name } : undefined;
}
