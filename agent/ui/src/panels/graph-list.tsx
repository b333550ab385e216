// Edges as a list, for phones and for the graph's side panel.
import { usePaging } from "../components/paging";
import { Status, pairText } from "../components/text";
import { describe, worstEdgesFirst, type Edge } from "./graph-edges";

/** Failing calls come first. */
export function CallList({ edges, onSelect }: { edges: Edge[]; onSelect: (id: string) => void }) {
  const rows = worstEdgesFirst(edges).map((edge) => ({ id: pairText(edge), state: describe(edge) }));
  const [shown, more] = usePaging(rows);
  return (
    <ul class="calls" aria-label="Calls">
      {shown.map(({ id, state: [tone, text] }) => (
        <li key={id}>
          <button class="link" onClick={() => onSelect(id)}>
            {id}
          </button>
          {tone === "neutral" ? <span class="muted">{text}</span> : <Status tone={tone} state={text} />}
        </li>
      ))}
      {more && <li>{more}</li>}
    </ul>
  );
}
