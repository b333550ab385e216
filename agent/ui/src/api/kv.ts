// Values stay in base64, as the API returns them, until they are displayed or edited.
import { json } from "./client";
import type { KeyValue } from "./types";

export const keyPath = (key: string) => `kv/${encodeURIComponent(key)}`;
export const toBytes = (base64: string) => Uint8Array.from(atob(base64), (char) => char.charCodeAt(0));
export const toBase64 = (data: Uint8Array) =>
  btoa(Array.from(data, (byte) => String.fromCharCode(byte)).join(""));

/** Undefined for binary data. */
export function toText(base64: string): string | undefined {
  const data = toBytes(base64);
  if (data.some((byte) => byte < 32 && !"\t\n\r".includes(String.fromCharCode(byte)))) return undefined;
  try {
    return new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(data);
  } catch {
    return undefined;
  }
}

export const absentKey = (Key: string): KeyValue => ({ Key, Value: null, Flags: "0", ModifyIndex: 0 });

/**
 * Writes or deletes a key unless it has changed. On a conflict, returns the stored version.
 * A transaction keeps the key out of the URL, where browsers and proxies would normalize ".." and "//".
 */
export async function compareAndSet(
  Verb: "cas" | "delete-cas",
  { Key, Value, Flags, ModifyIndex }: KeyValue,
) {
  const fields = JSON.stringify({ Verb, Key, Index: ModifyIndex, ...(Verb === "cas" && { Value }) });
  const body = `[{"KV":{"Flags":${Flags},${fields.slice(1)}}]`;
  const { Errors } = await json<{ Errors?: { What: string }[] | null }>("txn", {
    method: "PUT",
    body,
    accept: 409,
  });
  if (!Errors?.[0]) return undefined;
  const stored =
    (await json<KeyValue[] | null>(keyPath(Key), { accept: 404 }))?.find((each) => each.Key === Key) ??
    absentKey(Key);
  if (stored.ModifyIndex === ModifyIndex) throw new Error(Errors[0].What);
  return stored;
}
