// Modal dialogs. The browser traps the focus inside one, and Escape or a click outside closes it.

import type { ComponentChildren } from "preact";
import { useId, useLayoutEffect, useRef, useState } from "preact/hooks";
import { useUnsavedText } from "../lib/unsaved-text.ts";
import { useAction } from "../lib/use-action.ts";
import { FailureNotice } from "./notice.tsx";

/** A dialog or form calls `onChanged` after a change and `onClose` when it is done. */
export interface DialogEvents {
  readonly onChanged: () => void;
  readonly onClose: () => void;
}

interface DialogProps {
  readonly title: string;
  readonly isWide?: boolean;
  readonly onClose: () => void;
  readonly children: ComponentChildren;
}

export function Dialog({ title, isWide = false, onClose, children }: DialogProps) {
  const element = useRef<HTMLDialogElement>(null);
  const titleId = useId();
  useLayoutEffect(() => {
    const dialog = element.current;
    const before = document.activeElement;
    dialog?.showModal();
    return () => {
      dialog?.close();
      if (before instanceof HTMLElement && before.isConnected) before.focus();
    };
  }, []);
  return (
    <dialog
      ref={element}
      class={isWide ? "wide" : ""}
      aria-labelledby={titleId}
      onCancel={(event) => {
        event.preventDefault();
        onClose();
      }}
      onKeyDown={(event) => {
        // A browser lets the page refuse only the first of several `cancel` events in a row.
        if (event.key !== "Escape" || event.isComposing) return;
        event.preventDefault();
        onClose();
      }}
      // Only unmounting ends a dialog, even if the browser has closed it for a phone's Back gesture.
      onClose={() => element.current?.showModal()}
      onMouseDown={(event) => event.target === element.current && onClose()}
    >
      <div class="dialog-body">
        <h2 id={titleId}>{title}</h2>
        {children}
      </div>
    </dialog>
  );
}

/** The button that dismisses a dialog or form, followed by the buttons in `children`. */
export function DialogButtons(props: {
  readonly closeLabel?: string;
  readonly onClose: () => void;
  readonly children?: ComponentChildren;
}) {
  return (
    <div class="dialog-buttons">
      <button type="button" onClick={props.onClose}>
        {props.closeLabel ?? "Cancel"}
      </button>
      {props.children}
    </div>
  );
}

interface ConfirmProps extends Omit<DialogProps, "isWide"> {
  /** The label of the confirm button, such as "Delete 12 keys". */
  readonly action: string;
  /** Performs the action. The dialog closes when the promise resolves. */
  readonly onConfirm: () => Promise<unknown>;
}

/** The confirmation dialog for a destructive action. */
export function Confirm({ title, action, children, onConfirm, onClose }: ConfirmProps) {
  const [isBusy, setBusy] = useState(false);
  const confirm = async (event: Event) => {
    event.preventDefault();
    setBusy(true);
    await onConfirm();
    onClose();
  };
  return (
    <Dialog title={title} onClose={onClose}>
      <form onSubmit={confirm}>
        <div class="dialog-text">{children}</div>
        <DialogButtons onClose={onClose}>
          <button type="submit" class="danger" disabled={isBusy}>
            {action}
          </button>
        </DialogButtons>
      </form>
    </Dialog>
  );
}

interface FormDialogProps extends Omit<DialogProps, "isWide"> {
  /** The label of the submit button. */
  readonly action: string;
  readonly isDestructive?: boolean | undefined;
  readonly isDisabled?: boolean;
  /** Whether the dialog asks before it discards what the user has entered. */
  readonly isEditor?: boolean;
  /**
   * Performs the action, or rejects with a RequestFailure. `field` returns the value of the named
   * input, or "" if there is none. An editor calls `markSaved` before it navigates.
   */
  readonly onSubmit: (field: (name: string) => string, markSaved: () => void) => Promise<void>;
}

/** A dialog with a form. If the action fails, the dialog stays open and shows the error. */
export function FormDialog(props: FormDialogProps) {
  const { title, action, isDestructive, isDisabled, children, onSubmit, onClose } = props;
  const { failure, isBusy, run } = useAction();
  const isChanged = useRef(false);
  const setChanged = (value: boolean) => {
    isChanged.current = value;
  };
  const mayDiscard = useUnsavedText(() => props.isEditor === true && isChanged.current);
  const cancel = () => mayDiscard() && onClose();
  const submit = async (event: SubmitEvent) => {
    event.preventDefault();
    const form = new FormData(event.currentTarget as HTMLFormElement);
    await run(async () => {
      await onSubmit(
        (name) => String(form.get(name) ?? ""),
        () => setChanged(false),
      );
      onClose();
    });
  };
  return (
    <Dialog title={title} onClose={cancel}>
      <form onSubmit={submit} onInput={() => setChanged(true)}>
        <FailureNotice failure={failure} />
        {children}
        <DialogButtons onClose={cancel}>
          <button
            type="submit"
            class={isDestructive ? "danger" : "primary"}
            disabled={isBusy || isDisabled}
          >
            {action}
          </button>
        </DialogButtons>
      </form>
    </Dialog>
  );
}
