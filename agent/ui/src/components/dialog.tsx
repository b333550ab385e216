import type { ComponentChildren, VNode } from "preact";
import { useLayoutEffect, useRef } from "preact/hooks";
import { useAction } from "../api/query";
import { Store, useStore } from "../store";
import { Form, WriteButton } from "./controls";
import { hasDraft } from "./draft";
import { Icon } from "./icon";
import { Notice } from "./layout";

/** The open dialog. It lives outside the screens, so that live updates cannot discard a draft. */
export const dialog = new Store<VNode | null>(null);

const confirming = new Store(false);
dialog.subscribe(() => confirming.set(false));

export function closeDialog() {
  // Closing the element first restores the keyboard focus.
  document.querySelector("dialog")?.close();
  dialog.set(null);
}

/** Closes the dialog, after a confirmation if it holds a draft. */
function dismissDialog() {
  if (hasDraft()) confirming.set(true);
  else closeDialog();
}
addEventListener("hashchange", dismissDialog);

function ConfirmDiscard() {
  const element = useRef<HTMLDialogElement>(null);
  useLayoutEffect(() => element.current?.showModal(), []);
  const keep = () => element.current?.close();
  return (
    <dialog
      ref={element}
      class="narrow"
      role="alertdialog"
      aria-label="Discard your changes?"
      onClose={() => confirming.set(false)}
      onKeyDown={(event) => event.stopPropagation()}
    >
      <h2>Discard your changes?</h2>
      <p>They have not been saved.</p>
      <div class="buttons">
        <button type="button" class="button" onClick={keep}>
          Keep editing
        </button>
        <button
          type="button"
          class="button danger"
          onClick={() => {
            keep();
            closeDialog();
          }}
        >
          Discard
        </button>
      </div>
    </dialog>
  );
}

export function Dialog({
  title,
  wide,
  children,
}: {
  title: string;
  wide?: boolean;
  children: ComponentChildren;
}) {
  const element = useRef<HTMLDialogElement>(null);
  useLayoutEffect(() => element.current?.showModal(), []);
  const isConfirming = useStore(confirming);
  function dismiss(event: Event) {
    event.preventDefault();
    dismissDialog();
  }
  return (
    <dialog
      ref={element}
      class={wide ? "wide" : ""}
      aria-label={title}
      onCancel={(event) => (event.target === element.current ? dismiss(event) : undefined)}
      // Browsers let a page prevent only the first of several cancel events, so Esc must not cause one.
      onKeyDown={(event) => (event.key === "Escape" && hasDraft() ? dismiss(event) : undefined)}
    >
      <h2>{title}</h2>
      <div class="stack">{children}</div>
      <button class="close" aria-label="Close" onClick={dismissDialog}>
        <Icon name="close" />
      </button>
      {isConfirming && <ConfirmDiscard />}
    </dialog>
  );
}

export const DialogButtons = ({
  cancel = "Cancel",
  children,
}: {
  cancel?: string;
  children?: ComponentChildren;
}) => (
  <div class="buttons">
    <button type="button" class="button" onClick={dismissDialog}>
      {cancel}
    </button>
    {children}
  </div>
);

interface FormDialogProps {
  title: string;
  submit: string;
  danger?: boolean;
  needs?: string;
  /** The dialog closes on success, unless this returns "stay". */
  action: () => Promise<unknown>;
  children: ComponentChildren;
}

export function FormDialog({ title, submit, danger, needs, action, children }: FormDialogProps) {
  const { busy, error, run } = useAction();
  async function save() {
    // The user may have opened another dialog by the time a slow write finishes.
    const opened = dialog.value;
    if ((await action()) !== "stay" && dialog.value === opened) closeDialog();
  }
  return (
    <Dialog title={title}>
      <Form onSubmit={() => run(save)}>
        {children}
        <Notice>{error}</Notice>
        <DialogButtons>
          <WriteButton kind={danger ? "danger" : "primary"} needs={needs} disabled={busy}>
            {submit}
          </WriteButton>
        </DialogButtons>
      </Form>
    </Dialog>
  );
}
