// Protects unsaved edits in a dialog from Esc, Cancel, Back and closing the tab.
import { useLayoutEffect } from "preact/hooks";

let drafts = 0;

export const hasDraft = () => drafts > 0;

addEventListener("beforeunload", (event) => {
  if (hasDraft()) event.preventDefault();
});

/** While `dirty`, the user must confirm before the open dialog is dismissed. closeDialog() never prompts. */
export function useDraftGuard(dirty: boolean) {
  useLayoutEffect(() => {
    if (!dirty) return;
    drafts++;
    return () => {
      drafts--;
    };
  }, [dirty]);
}
