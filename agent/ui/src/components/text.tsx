// Inline values: states, names, times and diffs.
import type { ComponentChildren } from "preact";
import type { Counts, Pair } from "../api/types";
import { NONE, count, isPerson, plural, remoteName, span } from "../format";
import { href } from "../router";
import { clock, useStore } from "../store";
import { Icon } from "./icon";

export type Tone = "good" | "warn" | "bad" | "neutral";

const STATES: [Tone, string[]][] = [
  ["good", ["passing", "ok", "allow", "allowed", "newly allowed", "alive", "active", "signing", "done"]],
  ["warn", ["warning", "audit", "audited", "granted", "partly denied", "establishing"]],
  [
    "bad",
    ["critical", "error", "deny", "denied", "failed", "rolled back", "revoked", "failing", "terminated"],
  ],
];

export const toneOf = (state: string) => STATES.find(([, names]) => names.includes(state))?.[0] ?? "neutral";

export const Status = ({ state, tone = toneOf(state) }: { state: string; tone?: Tone }) => (
  <span class={`status ${tone}`}>
    <Icon name={tone} />
    {state.charAt(0).toUpperCase() + state.slice(1)}
  </span>
);

export const Tags = ({ tags }: { tags: string[] | null }) =>
  tags?.length ? (
    <span title={tags.join(", ")}>
      {tags.map((tag, i) => (
        <span key={i} class="tag">
          {tag}
        </span>
      ))}
    </span>
  ) : null;

export function HealthBar({ counts }: { counts: Counts }) {
  // Passing checks are no good news if the service or node fails anyway.
  const isMisleading = counts.Passing === counts.Instances && counts.Status !== "passing";
  return (
    <span class="inline">
      <span class="meter">
        {(["Passing", "Warning", "Critical"] as const).map(
          (state) =>
            counts[state] > 0 && (
              <span
                key={state}
                class={isMisleading ? "neutral" : toneOf(state.toLowerCase())}
                style={{ flexGrow: counts[state] }}
              />
            ),
        )}
      </span>
      {count(counts.Passing)} of {plural(counts.Instances, "instance")}
      {!!counts.Drained && `, ${count(counts.Drained)} drained`}
    </span>
  );
}

export const NodeLink = ({ name }: { name: string }) => <a href={href("nodes", {}, name)}>{name}</a>;

/** False for wildcards, sameness groups and placeholders such as "(hidden)". */
export const isConcrete = (name: string) => /^[^(*]+$/.test(name) && !name.startsWith("sameness-group/");

/** Links to a local or imported service, or to the node of a caller named node/NAME. People have no page. */
export function ServiceLink({ name }: { name: string }) {
  if (isPerson(name))
    return (
      <span>
        <Icon name="person" /> {name}
      </span>
    );
  if (!isConcrete(name)) return <span>{name === "*" ? "* (all services)" : name || "(unknown)"}</span>;
  const remote = remoteName(name);
  if (remote) {
    const service = !remote.name.startsWith("node/") && remote.name;
    return <a href={href("peers", { service }, remote.peer)}>{name}</a>;
  }
  return (
    <a href={href(name.startsWith("node/") ? "nodes" : "services", {}, name.replace(/^node\//, ""))}>
      {name}
    </a>
  );
}

export const ServiceLinks = ({ names }: { names: string[] }) => (
  <span title={names.join(", ")}>
    {names.length ? names.map((name, i) => [i > 0 && ", ", <ServiceLink key={name} name={name} />]) : NONE}
  </span>
);

export const EntryLink = ({ kind, name }: { kind: string; name: string }) => (
  <a href={href("config", { kind, name })}>{name}</a>
);

export const pairText = (pair: Pair) => `${pair.Source} → ${pair.Destination}`;

export const PairLinks = ({ pair }: { pair: Pair }) => (
  <span title={pairText(pair)}>
    <ServiceLink name={pair.Source} />
    <span class="muted"> → </span>
    <ServiceLink name={pair.Destination} />
  </span>
);

export function Ago({ time }: { time: string | number }) {
  const date = new Date(time);
  const seconds = (useStore(clock) - date.getTime()) / 1000;
  const text = seconds < 0 ? `in ${span(-seconds)}` : `${span(seconds)} ago`;
  return <time title={date.toString()}>{Math.abs(seconds) < 3 ? "just now" : text}</time>;
}

export const Facts = ({ facts }: { facts: Record<string, ComponentChildren> }) => (
  <dl class="facts">
    {Object.entries(facts).map(
      ([name, value]) =>
        value !== undefined && (
          <div key={name}>
            <dt>{name}</dt>
            <dd>{value}</dd>
          </div>
        ),
    )}
  </dl>
);

/** Each line starts with "+", "-" or a space. */
export const Diff = ({ lines }: { lines: string[] }) => (
  <pre class="diff">
    {lines.map((line, i) => (
      <span key={i} class={line.startsWith("+") ? "good" : line.startsWith("-") ? "bad" : ""}>
        {line}
      </span>
    ))}
  </pre>
);
