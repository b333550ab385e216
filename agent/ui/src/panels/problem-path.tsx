// A problem's path, from the harmed caller to the cause, with each hop's figures now and before.
import type { HopFigures, Problem, ProblemHop } from "../api/types";
import { Icon } from "../components/icon";
import { NodeLink, ServiceLink, toneOf } from "../components/text";
import { number, percent, responseTime, sameName } from "../format";

const RESOURCES = new Map([
  ["cpu", "Waits for CPU"],
  ["cpu-quota", "CPU quota reached"],
  ["memory", "Waits for memory"],
  ["memory-limit", "Memory limit reached"],
  ["out-of-memory", "Out of memory"],
  ["io", "Waits for disk I/O"],
  ["disk-space", "Disk full"],
  ["tasks", "Task limit reached"],
  ["listen-queue", "Connections wait to be accepted"],
  ["frozen", "Frozen"],
  ["conntrack", "Connection tracking table full"],
]);

/** Under these rules the cause lies in a host or the network, and the last service is only a victim. */
const INFRASTRUCTURE = new Map([
  ["host", "Host"],
  ["finding", "Host"],
  ["agent-down", "Agent down"],
  ["unreachable-host", "Unreachable"],
  ["address-change", "Address changed"],
  ["zone", "Zone"],
  ["caller-host", "Caller's host"],
  ["network-delay", "Network delay"],
  ["packet-loss", "Packet loss"],
  ["unreachable-peer", "Peer unreachable"],
]);

interface Figure {
  key: keyof HopFigures;
  label: string;
  format: (value: number) => string;
  isShown: (before?: number, now?: number) => boolean;
  /** A rise is highlighted if it exceeds this, and half of the earlier value. */
  rise: number;
}

const either = (before?: number, now?: number) => !!before || !!now;
const FIGURES: Figure[] = [
  { key: "Time", label: "Time", format: responseTime, isShown: () => true, rise: 0.002 },
  { key: "Errors", label: "Errors", format: percent, isShown: either, rise: 0.01 },
  { key: "ErrorReplies", label: "Error replies", format: percent, isShown: either, rise: 0.01 },
  { key: "RoundTrip", label: "Round trip", format: responseTime, isShown: either, rise: 0.002 },
  {
    key: "Rate",
    label: "Rate",
    format: (value) => `${number(value)}/s`,
    isShown: (before, now) =>
      before !== undefined && now !== undefined && Math.max(before, now) > 2 * Math.min(before, now),
    rise: 0,
  },
];

function HopFigure({
  figure: { key, label, format, isShown, rise },
  hop,
}: {
  figure: Figure;
  hop: ProblemHop;
}) {
  const [before, now] = [hop.Before[key], hop.Now[key]];
  if (!isShown(before, now)) return null;
  const hasRisen = before !== undefined && now !== undefined && now - before > Math.max(rise, before / 2);
  return (
    <div>
      <dt>{label}</dt>
      <dd>
        {now === undefined ? (
          "not measured"
        ) : hasRisen ? (
          <strong>{format(now)}</strong>
        ) : (
          <span class="steady">{format(now)}</span>
        )}{" "}
        <span>
          {before !== undefined ? `was ${format(before)}` : now !== undefined && "not measured before"}
        </span>
      </dd>
    </div>
  );
}

function Cause({ problem, inService }: { problem: Problem; inService: boolean }) {
  const { Service, Node, Resource, Rule = "", Severity } = problem;
  const detail = Resource ? (RESOURCES.get(Resource) ?? Resource) : INFRASTRUCTURE.get(Rule);
  return (
    <div class="stop cause-place">
      <Icon name={toneOf(Severity)} />
      <div>
        <span class="role">Cause:</span> {inService && Service && <ServiceLink name={Service} />}
        {Node && (
          <>
            {inService ? " on node " : "node "}
            <NodeLink name={Node} />
          </>
        )}
        {detail && <p>{detail}</p>}
      </div>
    </div>
  );
}

const Stop = ({ name }: { name: string }) => (
  <div class="stop">
    <ServiceLink name={name} />
  </div>
);

const Wire = ({ label }: { label: string }) => <span class="link-line" role="img" aria-label={label} />;

export function ProblemPath({ problem }: { problem: Problem }) {
  const { Path = [], Service = "", Rule = "" } = problem;
  const [first, last] = [Path[0], Path.at(-1)];
  if (!first || !last) return null;
  const inService = !!Service && !INFRASTRUCTURE.has(Rule);
  const endsAtCause = inService && sameName(last.Destination, Service);
  return (
    <div class="path">
      <h3>Path from the caller to the cause</h3>
      <ol>
        <li>
          <Stop name={first.Source} />
        </li>
        {Path.map((hop, i) => (
          <li key={i} class="hop">
            <Wire label={`${hop.Source} calls`} />
            <dl>
              {FIGURES.map((figure) => (
                <HopFigure key={figure.key} figure={figure} hop={hop} />
              ))}
            </dl>
            {hop === last && endsAtCause ? (
              <Cause problem={problem} inService />
            ) : (
              <Stop name={hop.Destination} />
            )}
          </li>
        ))}
        {!endsAtCause && (
          <li class="aside">
            <Cause problem={problem} inService={inService} />
          </li>
        )}
      </ol>
    </div>
  );
}
