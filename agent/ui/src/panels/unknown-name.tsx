// Warns about a service name that is probably a typing mistake.
import { useSummary } from "../api/reads";
import { Notice } from "../components/layout";
import { sameName } from "../format";

/** The number of insertions, deletions, substitutions and swaps of neighbors that turn `a` into `b`. */
function editDistance(a: string, b: string): number {
  let older: number[] = [];
  let previous = Array.from({ length: b.length + 1 }, (_, j) => j);
  const at = (row: number[], j: number) => row[j] ?? Infinity;
  for (let i = 1; i <= a.length; i++) {
    const row = [i];
    for (let j = 1; j <= b.length; j++) {
      const swap = a[i - 1] === b[j - 2] && a[i - 2] === b[j - 1] ? at(older, j - 2) + 1 : Infinity;
      const substitute = at(previous, j - 1) + Number(a[i - 1] !== b[j - 1]);
      row.push(Math.min(at(previous, j) + 1, at(row, j - 1) + 1, substitute, swap));
    }
    [older, previous] = [previous, row];
  }
  return at(previous, b.length);
}

function nearestName(name: string, names: string[]): string | undefined {
  let nearest: string | undefined;
  let limit = Math.min(3, Math.max(1, Math.floor(name.length / 3)));
  for (const each of names) {
    if (Math.abs(each.length - name.length) > limit) continue;
    const distance = editDistance(name.toLowerCase(), each.toLowerCase());
    if (distance <= limit) [nearest, limit] = [each, distance - 1];
  }
  return nearest;
}

/** Ignores wildcards and names with a prefix, such as node/, person/ and peer/. */
export function UnknownName({ name, onChange }: { name: string; onChange?: (name: string) => void }) {
  const { data } = useSummary("services");
  const names = data?.Services.map((row) => row.Name) ?? [];
  if (!data || !/^[^*/]+$/.test(name) || names.some((each) => sameName(each, name))) return null;
  const nearest = nearestName(name, names);
  return (
    <Notice tone="warn">
      No service named “{name}” is registered{data.Filtered && ", or your token cannot read it"}.
      {nearest && ` Did you mean “${nearest}”? `}
      {nearest && onChange && (
        <button type="button" class="button small" onClick={() => onChange(nearest)}>
          Use {nearest}
        </button>
      )}
    </Notice>
  );
}
