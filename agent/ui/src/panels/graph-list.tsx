// Edges as a list, for phones and for the graph's side panel.
import { useState } from "preact/hooks";
import { Status, pairText } from "../components/text";
import { TONE_ORDER, describe, type Edge } from "./graph-edges";

const PAGE_SIZE = 50;

/** Failing calls come first. */
export function CallList({ edges, onSelect }: { edges: Edge[]; onSelect: (id: string) => void }) {
  const [shown, setShown] = useState(PAGE_SIZE);
  const rows = edges
    .map((edge) => ({ id: pairText(edge), state: describe(edge) }))
    .sort(
      (a, b) => TONE_ORDER.indexOf(a.state[0]) - TONE_ORDER.indexOf(b.state[0]) || (a.id < b.id ? -1 : 1),
    );
  return (
    <ul class="calls" aria-label="Calls">
      {rows.slice(0, shown).map(({ id, state: [tone, text] }) => (
        <li key={id}>
          <button class="link" onClick={() => onSelect(id)}>
            {id}
          </button>
          {tone === "neutral" ? <span class="muted">{text}</span> : <Status tone={tone} state={text} />}
        </li>
      ))}
      {rows.length > shown && (
        <li>
          <button class="button" onClick={() => setShown(shown + PAGE_SIZE)}>
            Show more
          </button>
        </li>
      )}
    </ul>
  );
}
