import { useState } from "preact/hooks";
import { json, url, type Params } from "../api/client";
import { useHistory } from "../api/reads";
import type { HistoryEntry } from "../api/types";
import { Field, WriteButton } from "../components/controls";
import { FormDialog, dialog } from "../components/dialog";
import { Card, Empty, Loaded, Notice } from "../components/layout";
import { usePaging } from "../components/paging";
import { Ago, Diff, Status } from "../components/text";
import { href } from "../router";
import { closesPorts } from "./protection-state";

const nameOf = (entry: HistoryEntry) =>
  (entry.Kind === "token" && (entry.After ?? entry.Before)?.Description) || entry.Name.replace("->", "→");
const verbOf = (entry: HistoryEntry) => (!entry.Before ? "created" : entry.After ? "changed" : "deleted");
const hasHealth = ({ Kind }: HistoryEntry) => Kind === "check" || Kind === "imported-service";

/** Abbreviates accessor IDs. */
const author = (by: string) => by.replace(/\b([0-9a-f]{8})-[0-9a-f-]{27}/g, "$1");

export const withoutCanarySteps = (lines: string[]) =>
  lines.filter((line) => !line.startsWith("CanaryStatus.History", 2));

/** With permissions, an intention's stored action does not decide requests. */
const actionText = (row: HistoryEntry["After"]) =>
  row?.Audit ? "audit" : row?.Permissions?.length ? "HTTP rules" : row?.Action;

/** The changed fields, without a canary's status and with an intention's effective action. */
function linesOf({ Kind, Lines = [], Before, After }: HistoryEntry): string[] {
  const lines = Lines.filter((line) => !line.startsWith("CanaryStatus.", 2));
  if (Kind !== "intention" || !(Before?.Permissions?.length || After?.Permissions?.length)) return lines;
  const [old, next] = [actionText(Before), actionText(After)];
  const actions = old === next ? [] : [old && `- Action: ${old}`, next && `+ Action: ${next}`];
  return [
    ...actions.flatMap((line) => line ?? []),
    ...lines.filter((line) => !line.startsWith("Action: ", 2)),
  ];
}

function summaryOf(entry: HistoryEntry): string {
  const [old, next] = [actionText(entry.Before), actionText(entry.After)];
  const transition = entry.Kind === "intention" && old && next && old !== next ? ` ${old} → ${next}` : "";
  return entry.Summary ?? verbOf(entry) + transition;
}

const stateText = ({ Kind, Before, After }: HistoryEntry) =>
  JSON.stringify(
    After ?? Before,
    (key, value: unknown) => (Kind === "openapi" && key === "Data" ? "(compressed)" : value),
    2,
  );

export function UndoDialog({ entry }: { entry: HistoryEntry }) {
  const [reason, setReason] = useState("");
  const [unchanged, setUnchanged] = useState(false);
  // The agent rejects an undo that would discard later changes, and lists them.
  async function undo() {
    const params = { change: entry.Index, kind: entry.Kind, name: entry.Name, undo: true, reason };
    const { Index } = await json<{ Index: number }>(url("mesh/history/rollback", params), { method: "POST" });
    setUnchanged(Index === 0);
    return Index === 0 && "stay";
  }
  const reversed = linesOf(entry).map((line) => line.replace(/^[+-]/, (sign) => (sign === "+" ? "-" : "+")));
  return (
    <FormDialog title={`Undo change ${entry.Index ?? ""}`} submit="Undo change" action={undo}>
      <Card title={nameOf(entry)} note="Only this change will be reverted">
        <Diff lines={reversed} />
      </Card>
      {closesPorts(entry.After?.Protection) && !closesPorts(entry.Before?.Protection) && (
        <Notice>
          <strong>This reopens the ports of {entry.Name.replace(/.* -> /, "")}</strong> to direct connections
          from any machine, unless a host's own files close them.
        </Notice>
      )}
      <Notice tone="warn">
        {entry.Lines?.some((line) => line.startsWith("- CanaryStatus.State")) &&
          "The earlier version has a canary, which starts again at its first step."}
      </Notice>
      <Field
        label="Reason"
        required
        placeholder="Recorded in the history"
        value={reason}
        onChange={setReason}
      />
      <Notice tone="warn">{unchanged && "Nothing was changed: the object is already in that state."}</Notice>
    </FormDialog>
  );
}

export function undoPermission({ Kind, Name }: HistoryEntry): string {
  return Kind === "policy" || Kind === "role" ? "acl:write" : `${Kind}:write:${Name.replace(/.* -> /, "")}`;
}

function Item({ entry, expanded }: { entry: HistoryEntry; expanded: boolean }) {
  const [open, setOpen] = useState(expanded);
  const lines = entry.Summary ? [`  ${entry.Summary}`] : linesOf(entry);
  return (
    <li>
      <div class="inline">
        <button class="disclosure" aria-expanded={open} onClick={() => setOpen(!open)}>
          <span class="subject">
            <strong>{nameOf(entry)}</strong> <span class="tag">{entry.Kind}</span>{" "}
            {hasHealth(entry) && entry.After?.Status && <Status state={entry.After.Status} />}
          </span>
          <span class="note" title={entry.By}>
            {entry.Time ? summaryOf(entry) : entry.Node}
            {entry.By && ` by ${author(entry.By)}`}
          </span>
        </button>
        {entry.Time && (
          <span class="muted">
            <Ago time={entry.Time} />
          </span>
        )}
        <span class="undo">
          {entry.Undoable && (
            <WriteButton
              kind="small"
              needs={undoPermission(entry)}
              onClick={() => dialog.set(<UndoDialog entry={entry} />)}
            >
              Undo…
            </WriteButton>
          )}
        </span>
      </div>
      {open &&
        (entry.Time && lines.length ? <Diff lines={lines} /> : <pre class="output">{stateText(entry)}</pre>)}
    </li>
  );
}

/** Shows the newest entry first. With `expand`, modifications start with their diff open. */
export function Timeline({ entries, expand = false }: { entries: HistoryEntry[]; expand?: boolean }) {
  const [shown, more] = usePaging(entries.toSorted((a, b) => (b.Index ?? 0) - (a.Index ?? 0)));
  if (!entries.length) return <Empty icon="history" title="No matching changes" />;
  return (
    <ul class="list timeline">
      {shown.map((entry) => (
        <Item
          key={[entry.Index, entry.Kind, entry.Node, entry.Name].join()}
          entry={entry}
          expanded={expand && !!entry.Undoable && verbOf(entry) === "changed"}
        />
      ))}
      {more && <li>{more}</li>}
    </ul>
  );
}

export function HistoryCard({ filter }: { filter: Params }) {
  return (
    <Card title="Changes" actions={<a href={href("history", filter)}>Full history</a>}>
      <Loaded result={useHistory(filter)}>{({ Entries }) => <Timeline entries={Entries} expand />}</Loaded>
    </Card>
  );
}
