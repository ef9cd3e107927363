// A dialog with a form. If the action fails, the dialog stays open and shows the error.

import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import { RequestFailure } from "../lib/request.ts";
import { Dialog } from "./dialog.tsx";
import { FailureNotice } from "./notice.tsx";

export interface FormDialogProps {
  readonly title: string;
  /** The label of the submit button. */
  readonly action: string;
  readonly isDestructive?: boolean | undefined;
  readonly isDisabled?: boolean;
  readonly children: ComponentChildren;
  /**
   * Performs the action, or rejects with a RequestFailure. `field` returns the value of the named
   * input, or "" if there is none.
   */
  readonly onSubmit: (field: (name: string) => string) => Promise<void>;
  readonly onClose: () => void;
}

export function FormDialog(props: FormDialogProps) {
  const { title, action, isDestructive, isDisabled, children, onSubmit, onClose } = props;
  const [failure, setFailure] = useState<RequestFailure>();
  const [isBusy, setBusy] = useState(false);
  const submit = async (event: SubmitEvent) => {
    event.preventDefault();
    const form = new FormData(event.currentTarget as HTMLFormElement);
    setBusy(true);
    try {
      await onSubmit((name) => String(form.get(name) ?? ""));
      onClose();
    } catch (error) {
      if (!(error instanceof RequestFailure)) throw error;
      setFailure(error);
    } finally {
      setBusy(false);
    }
  };
  return (
    <Dialog title={title} onClose={onClose}>
      <form onSubmit={submit}>
        <FailureNotice failure={failure} />
        {children}
        <div class="dialog-buttons">
          <button type="button" onClick={onClose}>
            Cancel
          </button>
          <button
            type="submit"
            class={isDestructive ? "danger" : "primary"}
            disabled={isBusy || isDisabled}
          >
            {action}
          </button>
        </div>
      </form>
    </Dialog>
  );
}
