// Every policy change goes through the same steps: preview on the server, compare-and-set, rollout, undo.
import { useEffect, useState } from "preact/hooks";
import { asApiError, json, sendPlanned, token } from "../api/client";
import { link } from "../api/live";
import { useAction, type Result } from "../api/query";
import { useHistory } from "../api/reads";
import { useRollout, type RolloutResult } from "../api/rollout";
import type { Entry, PlannedRequest, Preview, PreviewRequest } from "../api/types";
import { Editor, WriteButton } from "../components/controls";
import { Dialog, DialogButtons, dialog } from "../components/dialog";
import { useDraftGuard } from "../components/draft";
import { Card, Empty, Loaded, Notice } from "../components/layout";
import { Table } from "../components/table";
import { Diff, Status, pairText } from "../components/text";
import { count, plural, timeOfDay } from "../format";
import { useStore } from "../store";
import { requestText } from "./flows";
import { ProtectionLoss } from "./protection-state";
import { RecordNotices, hasGaps } from "./record";
import { Timeline, withoutCanarySteps } from "./timeline";

const TYPING_PAUSE_MS = 300;
const entryKey = (entry: Entry) => `${entry.Kind}/${entry.Name}`.toLowerCase();

/** Whether someone added this intention to a service-intentions entry after it was loaded. */
const isAddedSource = (change: Entry, loaded?: Entry) =>
  loaded?.Kind === "service-intentions" &&
  entryKey(change).endsWith(` -> ${loaded.Name.toLowerCase()}`) &&
  change.ModifyIndex > loaded.ModifyIndex;

/** `loaded` is the stored version that the draft is based on. */
export function useReview(draft: PreviewRequest | false, loaded?: Entry) {
  const body = draft && JSON.stringify(draft);
  const [attempt, setAttempt] = useState(0);
  const [result, setResult] = useState<Result<Preview> & { body?: string; attempt?: number }>({});
  const [versions] = useState(() => new Map<string, number>());
  if (loaded) versions.set(entryKey(loaded), loaded.ModifyIndex);
  const connection = useStore(link);
  const secret = useStore(token);

  useEffect(() => {
    if (!body) return;
    const controller = new AbortController();
    const { signal } = controller;
    const timer = setTimeout(() => {
      json<Preview>("mesh/preview?since=24h", { method: "POST", body, signal, secret }).then(
        (data) => {
          for (const change of data.Changes)
            if (!versions.has(entryKey(change))) versions.set(entryKey(change), change.ModifyIndex);
          setResult({ data, body, attempt });
        },
        (error: unknown) => {
          if (!signal.aborted) setResult({ error: asApiError(error) });
        },
      );
    }, TYPING_PAUSE_MS);
    return () => {
      clearTimeout(timer);
      controller.abort();
    };
  }, [body, attempt, versions, connection, secret]);

  const changes = result.data?.Changes.filter((change) => change.Change !== "same") ?? [];
  const { busy, error, run } = useAction();

  async function save() {
    const opened = dialog.value;
    const requests: PlannedRequest[] = result.data?.Requests ?? changes;
    try {
      for (const [done, request] of requests.entries()) {
        if (await sendPlanned(request)) continue;
        if (done) throw new Error("Only some changes were saved. The preview shows the rest.");
        return;
      }
      if (dialog.value === opened) dialog.set(<SavedDialog changes={changes} />);
    } finally {
      setAttempt(attempt + 1);
    }
  }

  return {
    result: body ? result : undefined,
    changes,
    error,
    conflict: changes.some(
      (change) => versions.get(entryKey(change)) !== change.ModifyIndex || isAddedSource(change, loaded),
    ),
    ready:
      !busy &&
      result.body === body &&
      result.attempt === attempt &&
      changes.length > 0 &&
      !changes.some((change) => change.Denied),
    save: () => run(save),
  };
}

type ReviewState = ReturnType<typeof useReview>;

export const Conflict = () => (
  <Notice>
    <strong>Conflict.</strong> Someone else changed this while you were editing. The diff compares their
    version (−) with yours (+).
  </Notice>
);

function impactText(preview: Preview): string {
  const { Flows, FlowsTested, Direct = [], DirectDenied } = preview;
  const direct = DirectDenied.length ? ` and ${plural(DirectDenied.length, "direct caller")}` : "";
  const affected = `${count(Flows.length)} of ${plural(FlowsTested, "recorded flow")}${direct} affected`;
  if (!hasGaps(preview) && Direct.every((flow) => flow.Source)) return affected;
  return Flows.length || direct ? `At least ${affected}` : "Unknown: not all callers could be tested";
}

function Impact({ preview }: { preview: Preview }) {
  if (preview.FlowsError)
    return <Notice tone="warn">Not tested on recorded traffic: {preview.FlowsError}</Notice>;
  return (
    <Card title="Effect on access" note={impactText(preview)}>
      <Notice tone="neutral">
        {preview.Changes.some((change) => change.Lines.some((line) => /Audit: true$/.test(line))) &&
          "The preview counts an audit as a denial. While the audit is in effect, its calls still succeed."}
      </Notice>
      {preview.Flows.length > 0 && (
        <Table
          label="Affected flows"
          rows={preview.Flows}
          columns={[
            { title: "Result", width: 140, cell: (row) => <Status state={row.Result} /> },
            { title: "Flow", cell: (row) => `${pairText(row.Flow)}, ${requestText(row.Flow)}` },
            { title: "Calls", width: 84, right: true, cell: (row) => count(row.Flow.Count) },
          ]}
        />
      )}
      <RecordNotices record={preview} denied={preview.DirectDenied} />
    </Card>
  );
}

export function Review({ review, lineNumbers = true }: { review: ReviewState; lineNumbers?: boolean }) {
  const { result, changes, conflict, error } = review;
  if (!result) return <Empty title="The preview appears as you type" />;
  return (
    <div class="stack" aria-live="polite">
      <Notice>{error}</Notice>
      <Loaded result={result}>
        {(preview) => (
          <>
            {conflict && <Conflict />}
            {preview.Errors.map((each, i) => (
              <Notice key={i}>
                {lineNumbers && each.Line > 0 && <strong>Line {each.Line}: </strong>}
                {each.Message}
              </Notice>
            ))}
            {preview.Warnings.map((text) => (
              <Notice key={text} tone="warn">
                {text}
              </Notice>
            ))}
            {changes.map((change) => (
              <Card
                key={entryKey(change)}
                title={change.Name.replace("->", "→")}
                note={`${change.Change} ${change.Kind}`}
              >
                <Notice>{change.Denied}</Notice>
                {change.Method === "DELETE" && change.Name.startsWith("* -> ") && (
                  <ProtectionLoss service={change.Name.slice("* -> ".length)} />
                )}
                <Diff lines={withoutCanarySteps(change.Lines)} />
                {!preview.Flows.length &&
                  change.Effects.map((text) => (
                    <Notice key={text} tone="neutral">
                      {text}
                    </Notice>
                  ))}
              </Card>
            ))}
            {changes.some((change) => /intention|default-action/.test(change.Kind)) && (
              <Impact preview={preview} />
            )}
            {!changes.length && !preview.Errors.length && (
              <Empty title="No changes yet">The draft matches what is stored.</Empty>
            )}
          </>
        )}
      </Loaded>
    </div>
  );
}

export const ReviewButtons = ({ review, submit = "Save" }: { review: ReviewState; submit?: string }) => (
  <DialogButtons>
    <WriteButton
      kind={review.conflict || submit === "Delete" ? "danger" : "primary"}
      disabled={!review.ready}
      onClick={review.save}
    >
      {review.conflict ? `${submit} anyway` : submit}
    </WriteButton>
  </DialogButtons>
);

export function ReviewDialog({
  title,
  draft,
  submit,
}: {
  title: string;
  draft: PreviewRequest;
  submit?: string;
}) {
  const review = useReview(draft);
  return (
    <Dialog title={title}>
      <Review review={review} />
      <ReviewButtons review={review} submit={submit} />
    </Dialog>
  );
}

/** `unsaved` means that `initial` already contains the user's edits. */
export function YamlDialog(props: { title: string; initial: string; loaded?: Entry; unsaved?: boolean }) {
  const { title, initial, loaded, unsaved = false } = props;
  const [text, setText] = useState(initial);
  useDraftGuard(unsaved || text !== initial);
  const Prune = loaded?.Kind === "service-intentions" ? loaded.Name : undefined;
  const review = useReview(!!text.trim() && { Text: text, Prune }, loaded);
  return (
    <Dialog title={title} wide>
      <div class="columns">
        <Editor
          label="YAML"
          value={text}
          onChange={setText}
          errorLines={review.result?.data?.Errors.map((each) => each.Line)}
        />
        <Review review={review} />
      </div>
      <ReviewButtons review={review} />
    </Dialog>
  );
}

export function RolloutNotice({ result }: { result: RolloutResult }) {
  const { data: rollout, time = 0, checkAgain } = result;
  if (!rollout) return null;
  const behind = rollout.Behind.map((node) => node.Name);
  return (
    <Notice tone={behind.length ? "warn" : "good"}>
      {checkAgain ? `At ${timeOfDay(time)}, the policy was` : "The current policy is"} in effect on{" "}
      {count(rollout.Applied)} of {plural(rollout.Nodes, "node")}.
      {behind.length > 0 &&
        ` Waiting for ${behind.slice(0, 10).join(", ")}${behind.length > 10 ? " and others" : ""}.`}{" "}
      {checkAgain && (
        <button type="button" class="link" onClick={checkAgain}>
          Check again
        </button>
      )}
    </Notice>
  );
}

function SavedDialog({ changes }: { changes: Entry[] }) {
  const rollout = useRollout(1);
  const recent = useHistory({ undoable: true, since: "10m" }).data?.Entries;
  const entries = changes.flatMap(
    (change) =>
      recent?.findLast(
        (entry) =>
          entry.Kind === change.Kind && entry.Name === change.Name && (entry.Index ?? 0) > change.ModifyIndex,
      ) ?? [],
  );
  return (
    <Dialog title="Saved">
      {rollout.data ? <RolloutNotice result={rollout} /> : <p>The servers have stored the change.</p>}
      {entries.length > 0 && (
        <div class="card">
          <Timeline entries={entries} />
        </div>
      )}
      <DialogButtons cancel="Done" />
    </Dialog>
  );
}
