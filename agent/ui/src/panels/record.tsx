// What the record of callers covers, what it lacks, and the callers that bypass the mesh.
import type { CallerRecord, DirectFlow } from "../api/types";
import { Notice } from "../components/layout";
import { usePaging } from "../components/paging";
import { dateTime, nameList, plural, span } from "../format";

const ITEMS_SHOWN = 5;

/** Renders nothing without items. */
export function ListNotice(props: { title: string; items: string[]; tone?: "warn" | "bad" }) {
  const [shown, more] = usePaging(props.items, ITEMS_SHOWN);
  return props.items.length ? (
    <Notice tone={props.tone ?? "warn"}>
      <strong>{props.title}</strong>
      <ul class="bullets">
        {shown.map((text, i) => (
          <li key={i}>{text}</li>
        ))}
      </ul>
      {more}
    </Notice>
  ) : null;
}

function gapsOf({ Coverage, LeftOut = 0 }: CallerRecord): string[] {
  if (Coverage) return Coverage.Gaps.map((gap) => gap.Text);
  const omitted = LeftOut ? [`the response omits ${plural(LeftOut, "flow")}`] : [];
  return ["the leader does not report what its record covers; upgrade the servers", ...omitted];
}

export const hasGaps = (record: CallerRecord) => gapsOf(record).length > 0 || !!record.LeftOut;

function directText({ Source, Unit, Node, Address, Destination, Count, Open }: DirectFlow): string {
  const process = Source?.startsWith("node/")
    ? (Unit ?? "a process")
    : [Source, Unit].filter(Boolean).join(", ");
  const host = Node ?? Address ?? "an unknown host";
  const open = Open ? `, ${Open} open now` : "";
  return `${process ? `${process} on ${host}` : host} → ${Destination}: ${plural(Count, "connection")}${open}`;
}

function scopeText({ Since, Until, DirectSince, Uncounted }: NonNullable<CallerRecord["Coverage"]>): string {
  const [since, until] = [Date.parse(Since), Date.parse(Until)];
  if (!(until > 0)) return "";
  return [
    `The record covers ${span((until - since) / 1000)}, from ${dateTime(Since)} to ${dateTime(Until)}.`,
    DirectSince &&
      Date.parse(DirectSince) > since &&
      `It includes direct connections since ${dateTime(DirectSince)}.`,
    Uncounted?.length &&
      `Direct connections to ${nameList(Uncounted)} are not counted, so callers that bypass the mesh may be missing.`,
  ]
    .filter(Boolean)
    .join(" ");
}

/** `denied` are the direct callers that a change would deny. */
export function RecordNotices({ record, denied = [] }: { record: CallerRecord; denied?: DirectFlow[] }) {
  const { Coverage, Direct = [] } = record;
  const deniedTexts = new Set(denied.map(directText));
  return (
    <>
      <ListNotice title="The record is incomplete" items={gapsOf(record)} />
      <ListNotice
        tone="bad"
        title="These callers bypass the mesh, and may be denied once they use it"
        items={[...deniedTexts]}
      />
      <ListNotice
        title="These callers bypass the mesh, so intentions do not apply to them yet"
        items={Direct.map(directText).filter((text) => !deniedTexts.has(text))}
      />
      <Notice tone="neutral">{Coverage && scopeText(Coverage)}</Notice>
    </>
  );
}
