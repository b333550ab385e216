import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";

const PAGE_SIZE = 50;

/** The first items of a list, and a button that reveals more of them unless all are shown. */
export function usePaging<Item>(items: Item[], initial = PAGE_SIZE): [Item[], ComponentChildren] {
  const [shown, setShown] = useState(initial);
  const next = Math.min(items.length - shown, PAGE_SIZE);
  return [
    items.slice(0, shown),
    next > 0 && (
      <button type="button" class="button small" onClick={() => setShown(shown + PAGE_SIZE)}>
        Show {next} more
      </button>
    ),
  ];
}
