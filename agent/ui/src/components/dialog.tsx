import type { ComponentChildren, VNode } from "preact";
import { useLayoutEffect, useRef } from "preact/hooks";
import { useAction } from "../api/query";
import { Store } from "../store";
import { Form, WriteButton } from "./controls";
import { Icon } from "./icon";
import { Notice } from "./layout";

/** The open dialog. It lives outside the screens, so that live updates cannot discard a draft. */
export const dialog = new Store<VNode | null>(null);

export function closeDialog() {
  // Closing the element first restores the keyboard focus.
  document.querySelector("dialog")?.close();
  dialog.set(null);
}
addEventListener("hashchange", closeDialog);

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
  return (
    <dialog ref={element} class={wide ? "wide" : ""} aria-label={title} onCancel={closeDialog}>
      <h2>{title}</h2>
      <div class="stack">{children}</div>
      <button class="close" aria-label="Close" onClick={closeDialog}>
        <Icon name="close" />
      </button>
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
    <button type="button" class="button" onClick={closeDialog}>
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
