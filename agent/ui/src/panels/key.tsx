// Viewing and editing one key.
import { diffArrays } from "diff";
import { useMemo, useState } from "preact/hooks";
import { compareAndSet, keyPath, toBase64, toBytes, toText } from "../api/kv";
import { useAction, useQuery } from "../api/query";
import { usePermitted } from "../api/reads";
import type { KeyValue } from "../api/types";
import { Editor, Field, WriteButton } from "../components/controls";
import { FormDialog, dialog } from "../components/dialog";
import { useDraftGuard } from "../components/draft";
import { Card, Empty, Loaded, Notice } from "../components/layout";
import { Diff, Facts, NodeLink } from "../components/text";
import { bytes } from "../format";
import { setParams } from "../router";
import { Conflict } from "./review";

const VALUE_BYTES_MAX = 512 * 1024;
const DUMP_BYTES = 1024;
const wrap = (base64: string) => base64.replace(/.{64}/g, "$&\n");

export function diffText(before: string, after: string): string[] {
  const [old, fresh] = [before.split("\n"), after.split("\n")];
  const parts = diffArrays(old, fresh, { timeout: 500 });
  if (!parts) return [...old.map((line) => `- ${line}`), ...fresh.map((line) => `+ ${line}`)];
  return parts.flatMap((part) =>
    part.value.map((line) => `${part.added ? "+" : part.removed ? "-" : " "} ${line}`),
  );
}

/** A text area would change binary data and carriage returns, so such values are edited in base64. */
function draftOf(base64: string) {
  const text = toText(base64);
  return text === undefined || text.includes("\r")
    ? { binary: true, text: wrap(base64) }
    : { binary: false, text };
}

/** The syntax error in the value of a .json key, or an empty string. */
function jsonError(key: string, text: string): string {
  if (!/\.json$/i.test(key) || !text.trim()) return "";
  try {
    JSON.parse(text);
    return "";
  } catch (error) {
    return error instanceof Error ? error.message : String(error);
  }
}

export function KeyDialog({ loaded }: { loaded: KeyValue }) {
  const [key, setKey] = useState(loaded.Key);
  const [initial] = useState(() => draftOf(loaded.Value ?? ""));
  const [draft, setDraft] = useState(initial);
  const [theirs, setTheirs] = useState<KeyValue>();
  const upload = useAction();
  const syntaxError = draft.binary ? "" : jsonError(key, draft.text);
  useDraftGuard(key !== loaded.Key || draft.text !== initial.text);

  async function save() {
    if (draft.binary && !/^[A-Za-z0-9+/\s]*[=\s]*$/.test(draft.text))
      throw new Error("The value is not valid base64.");
    const Value = toBase64(draft.binary ? toBytes(draft.text) : new TextEncoder().encode(draft.text));
    const stored = await compareAndSet("cas", { ...(theirs ?? loaded), Key: key, Value });
    setTheirs(stored);
    if (stored) return "stay";
    setParams({ key });
  }
  async function load(file?: File) {
    if (!file) return;
    if (file.size > VALUE_BYTES_MAX)
      throw new Error(`${file.name} exceeds the limit of ${bytes(VALUE_BYTES_MAX)}.`);
    setDraft(draftOf(toBase64(new Uint8Array(await file.arrayBuffer()))));
  }

  return (
    <FormDialog
      title={loaded.ModifyIndex ? `Edit ${key}` : "New key"}
      submit={theirs ? "Save anyway" : "Save"}
      danger={!!theirs}
      action={save}
    >
      {!loaded.ModifyIndex && (
        <Field
          label="Key"
          required
          value={key}
          onChange={(value) => {
            setKey(value);
            setTheirs(undefined);
          }}
        />
      )}
      <Notice tone="warn">{loaded.Session && "A session holds a lock on this key."}</Notice>
      <Notice tone="neutral">
        {draft.binary && "This value is edited as base64 to preserve its bytes."}
      </Notice>
      <Editor label="Value" value={draft.text} onChange={(text) => setDraft({ ...draft, text })} />
      <Notice tone="warn">{syntaxError && `This value is not valid JSON: ${syntaxError}`}</Notice>
      <label class="inline muted">
        Load from a file
        <input
          type="file"
          onChange={({ currentTarget }) => upload.run(() => load(currentTarget.files?.[0]))}
        />
      </label>
      <Notice>{upload.error}</Notice>
      {theirs && (
        <>
          <Conflict />
          <Diff
            lines={diffText(theirs.ModifyIndex ? draftOf(theirs.Value ?? "").text : "(deleted)", draft.text)}
          />
        </>
      )}
    </FormDialog>
  );
}

function hexDump(data: Uint8Array): string {
  const hex = Array.from(data.subarray(0, DUMP_BYTES), (byte) => byte.toString(16).padStart(2, "0")).join(
    " ",
  );
  return hex.replace(/(.{47}) /g, "$1\n") + (data.length > DUMP_BYTES ? "\n…" : "");
}

function download({ Key, Value }: KeyValue) {
  const anchor = document.createElement("a");
  anchor.href = URL.createObjectURL(new Blob([toBytes(Value ?? "")], { type: "application/octet-stream" }));
  anchor.download = Key.replace(/.*\//, "");
  anchor.click();
  URL.revokeObjectURL(anchor.href);
}

function LockHolder({ id }: { id: string }) {
  const session = useQuery<{ Name: string; Node: string }[]>(`session/info/${id}`, { every: 10 }).data?.[0];
  return (
    <span title={id}>
      {session ? (
        <>
          {session.Name || id} on <NodeLink name={session.Node} />
        </>
      ) : (
        id
      )}
    </span>
  );
}

function KeyContent({ entry }: { entry: KeyValue }) {
  const [data, text] = useMemo(
    () => [toBytes(entry.Value ?? ""), toText(entry.Value ?? "")] as const,
    [entry.Value],
  );
  return (
    <>
      <Facts
        facts={{
          Size: bytes(data.length),
          Type: text === undefined ? "Binary" : "Text",
          "Modify index": entry.ModifyIndex,
          Flags: entry.Flags,
          "Locked by": entry.Session ? <LockHolder id={entry.Session} /> : undefined,
        }}
      />
      {data.length ? <pre class="source">{text ?? hexDump(data)}</pre> : <Empty title="The value is empty" />}
    </>
  );
}

export function KeyView({ name }: { name: string }) {
  const result = usePermitted<KeyValue[] | null>(`key:read:${name}`, keyPath(name), {
    every: 2,
    accept: 404,
  });
  const entry = Array.isArray(result.data) ? result.data.find((each) => each.Key === name) : undefined;
  const needs = `key:write:${name}`;
  async function remove(seen: KeyValue) {
    if (await compareAndSet("delete-cas", seen))
      throw new Error("Someone else changed this key. Cancel, and review it before you delete it.");
    setParams({ key: "" });
  }
  return (
    <Card
      title={name}
      actions={
        entry && (
          <>
            <button class="button small" onClick={() => download(entry)}>
              Download
            </button>
            <WriteButton kind="small" needs={needs} onClick={() => dialog.set(<KeyDialog loaded={entry} />)}>
              Edit
            </WriteButton>
            <WriteButton
              kind="small"
              needs={needs}
              onClick={() =>
                dialog.set(
                  <FormDialog title={`Delete ${name}`} submit="Delete" danger action={() => remove(entry)}>
                    <p>Keys have no history, so this cannot be undone.</p>
                  </FormDialog>,
                )
              }
            >
              Delete…
            </WriteButton>
          </>
        )
      }
    >
      <Loaded result={result}>
        {() => (entry ? <KeyContent entry={entry} /> : <Empty title="This key does not exist" />)}
      </Loaded>
    </Card>
  );
}
