// The entries of /v1/mesh/problems, with their evidence and actions.
import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import { useProblems, type Concerns } from "../api/problems";
import { useHistory } from "../api/reads";
import type { Problem, ProblemAction, ProblemList } from "../api/types";
import { Copy, WriteButton } from "../components/controls";
import { dialog } from "../components/dialog";
import { Icon } from "../components/icon";
import { Card, Loaded, Notice } from "../components/layout";
import { usePaging } from "../components/paging";
import { Ago, NodeLink, ServiceLink, Status, toneOf } from "../components/text";
import { latency, nameList, percent, plural } from "../format";
import { href } from "../router";
import { DIMENSIONS, DimensionValue } from "./breakdown";
import { requestProbe } from "./explanation";
import { IntentionDialog } from "./intentions";
import { ProblemPath } from "./problem-path";
import { SilenceControl } from "./silence";
import { UndoDialog, undoPermission } from "./timeline";

const PROBLEMS_SHOWN = 5;
const ITEMS_SHOWN = 3;

/** Highlighted only as the first action: the servers list an undo that widens access after the safer steps. */
function UndoButton({ change, problem }: { change: number; problem: Problem }) {
  const event = problem.Events.find((each) => each.Change === change);
  const { data, error } = useHistory({ change });
  // One change may write several objects.
  const entries = data?.Entries.filter((each) => each.Undoable) ?? [];
  const entry = entries.find((each) => each.Kind === event?.Kind && each.Name === event.Name) ?? entries[0];
  if (!entry)
    return <span class="muted">{data ? "This change can no longer be undone." : error?.message}</span>;
  return (
    <WriteButton
      kind={problem.Actions[0]?.Change === change ? "primary" : undefined}
      needs={undoPermission(entry)}
      onClick={() => dialog.set(<UndoDialog entry={entry} />)}
    >
      Undo change {change}…
    </WriteButton>
  );
}

/** The view that shows what a suggested command prints. */
function viewOf(command = ""): [label: string, link: string] | undefined {
  // Commands with quoted names stay without a link.
  if (!/^[\w .-]+$/.test(command)) return undefined;
  const [, first, second = "", third = "", fourth] = command.split(" ");
  if (first === "traffic" && third === "--by")
    return ["Breakdown", href("traffic", { destination: second, by: fourth })];
  if ((first === "drain" || first === "undrain") && command.includes(" --node "))
    return ["Node", href("nodes", {}, /--node (\S+)/.exec(command)?.[1])];
  if (fourth && fourth !== "--timeout") return undefined;
  const views: Partial<Record<string, [string, string]>> = {
    "tap --hosts": ["Tap", href("traffic", { tab: "tap", hosts: third })],
    "history --service": ["History", href("history", { service: third })],
    "doctor --node": ["Doctor", href("nodes", { tab: "doctor" }, third)],
    "routes show": ["Routing", href("services", { tab: "routing" }, third)],
  };
  return views[`${first} ${second}`];
}

function Action({ action, problem }: { action: ProblemAction; problem: Problem }) {
  const { Kind, Text, Command, Source: source, Destination: destination, Change } = action;
  const view = viewOf(Command);
  return (
    <>
      <p class="sentence">{Text}</p>
      <div class="toolbar">
        {Kind === "probe" && source && destination && (
          <a
            class="button"
            href={href("explain", { source, destination })}
            onClick={() => requestProbe(source, destination)}
          >
            Probe
          </a>
        )}
        {Kind === "allow" && source && destination && (
          <WriteButton
            kind="primary"
            needs={`intention:write:${destination}`}
            onClick={() =>
              dialog.set(<IntentionDialog source={source} destination={destination} action="allow" />)
            }
          >
            Allow {source} → {destination}…
          </WriteButton>
        )}
        {Kind === "undo" && !!Change && <UndoButton change={Change} problem={problem} />}
        {view && (
          <a class="button" href={view[1]}>
            {view[0]}
          </a>
        )}
        {Command && <Copy text={Command} />}
      </div>
    </>
  );
}

/** Items are sorted by relevance, so the first few usually suffice. */
function Part({ title, items, kind }: { title: string; items: ComponentChildren[]; kind?: "actions" }) {
  // The button would take as much room as a single item.
  const [shown, more] = usePaging(items, items.length > ITEMS_SHOWN + 1 ? ITEMS_SHOWN : ITEMS_SHOWN + 1);
  return items.length ? (
    <div class={kind}>
      <h3>{title}</h3>
      <ul>
        {shown.map((item, i) => (
          <li key={i}>{item}</li>
        ))}
        {more && <li>{more}</li>}
      </ul>
    </div>
  ) : null;
}

function Details({ problem }: { problem: Problem }) {
  const { Service, Node, Kind, Actions } = problem;
  const isSlow = Kind === "slow";
  const common = problem.Common.map(({ Dimension, Value, Share, CallShare }) => (
    <>
      {DIMENSIONS[Dimension] ?? Dimension} <DimensionValue dimension={Dimension} value={Value} />
      <span class="muted">
        : {percent(Share)} of {isSlow ? "slow" : "failed"} calls, {percent(CallShare)} of all calls
      </span>
    </>
  ));
  const callers = problem.Callers.map(({ Name, Via, Errors, P99 }) => (
    <>
      <ServiceLink name={Name} />
      <span class="muted">
        {Via && Via !== Service && ` through ${Via}`}
        {isSlow ? P99 > 0 && `: p99 ${latency(P99)}` : Errors > 0 && `: ${percent(Errors)} errors`}
      </span>
    </>
  ));
  const events = problem.Events.map(({ Summary, Time }) => (
    <>
      {Summary}{" "}
      <span class="muted">
        <Ago time={Time} />
      </span>
    </>
  ));
  const place = (
    <>
      {Service && <ServiceLink name={Service} />}
      {Node && (
        <>
          {Service ? " on node " : "Node "}
          <NodeLink name={Node} />
        </>
      )}
    </>
  );
  const actions = Actions.map((action, i) => <Action key={i} action={action} problem={problem} />);
  return (
    <div class="details">
      <ProblemPath problem={problem} />
      <Part title="What to do" items={actions} kind="actions" />
      <div class="parts">
        <Part title="Where" items={(Service ?? Node) && !problem.Path?.length ? [place] : []} />
        <Part title="Affected callers" items={callers} />
        <Part title="Just before it began" items={events} />
        <Part title={isSlow ? "Slow calls have in common" : "Failures have in common"} items={common} />
        <Part title="Evidence" items={problem.Evidence} />
        <SilenceControl problem={problem} />
      </div>
    </div>
  );
}

function Item({ problem, expanded }: { problem: Problem; expanded: boolean }) {
  const [chosen, setOpen] = useState<boolean>();
  const open = chosen ?? expanded;
  return (
    <li class={`problem ${toneOf(problem.Severity)}`}>
      <button class="disclosure" aria-expanded={open} onClick={() => setOpen(!open)}>
        <Status state={problem.Severity} />
        <strong>{problem.Title}</strong>
        <span class="muted">
          {problem.Silence && <span class="tag">Silenced</span>} Began <Ago time={problem.Since} />
        </span>
      </button>
      <p class="cause">{problem.Cause}</p>
      {open && <Details problem={problem} />}
    </li>
  );
}

function ProblemItems({ problems, expand = false }: { problems: Problem[]; expand?: boolean }) {
  const [shown, more] = usePaging(problems, PROBLEMS_SHOWN);
  return (
    <ul class="list">
      {shown.map((problem, i) => (
        <Item key={problem.ID} problem={problem} expanded={expand && i === 0} />
      ))}
      {more && <li>{more}</li>}
    </ul>
  );
}

/** Why problems may be missing from the list. */
const Caveats = ({ list }: { list: ProblemList }) => (
  <>
    <Notice tone="warn">
      {list.Stale && `Problems may be missing: ${list.StaleReason || "the data is out of date"}`}
    </Notice>
    <Notice tone="warn">
      {list.UnreportedNodes.length > 0 &&
        `No traffic reports from ${nameList(list.UnreportedNodes)}, so calls made there are not counted.`}
    </Notice>
    <Notice tone="neutral">
      {list.Filtered && "Limited to the problems and details that your token can read."}
    </Notice>
  </>
);

/** All problems of the mesh. */
export function Problems() {
  const result = useProblems();
  const total = result.data?.Problems.length ?? 0;
  return (
    <Card title="Problems" note={total > 1 && `${plural(total, "problem")}, worst first`}>
      <Loaded result={result}>
        {(list) => {
          const isComplete = !result.error && !list.Stale && !list.Filtered && !list.UnreportedNodes.length;
          return (
            <>
              <Caveats list={list} />
              {total ? (
                <ProblemItems problems={list.Problems} expand />
              ) : (
                <p class="padded inline">
                  <Icon name={isComplete ? "good" : "neutral"} />
                  {isComplete ? "No problems" : "Nothing found in the available data, which is incomplete"}
                </p>
              )}
            </>
          );
        }}
      </Loaded>
    </Card>
  );
}

/** The problems of a service, node or edge, collapsed. Renders nothing if it is known to have none. */
export function RelatedProblems({ about }: { about: Concerns }) {
  const result = useProblems();
  const problems = result.data?.Problems.filter(about) ?? [];
  if (!problems.length && !result.error && !result.data?.Stale) return null;
  return (
    <Card title="Problems" actions={<a href={href("overview")}>All problems</a>}>
      <Loaded result={result}>
        {(list) => (
          <>
            <Caveats list={list} />
            {problems.length > 0 && <ProblemItems problems={problems} />}
          </>
        )}
      </Loaded>
    </Card>
  );
}
