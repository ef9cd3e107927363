// The form dialog shared by "New key" and "New worker". If creation fails, it stays open and shows
// the error.

import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import { RequestFailure } from "../lib/request.ts";
import { Dialog } from "./dialog.tsx";
import { FailureNotice } from "./notice.tsx";

interface CreateDialogProps {
  readonly title: string;
  /** The form fields. */
  readonly children: ComponentChildren;
  /**
   * Creates the item, or rejects with a RequestFailure. `field` returns the value of the named
   * input, or "" if there is none.
   */
  readonly onCreate: (field: (name: string) => string) => Promise<void>;
  readonly onClose: () => void;
  /** The label of the submit button. The default is "Create". */
  readonly action?: string | undefined;
}

export function CreateDialog(props: CreateDialogProps) {
  const { title, children, onCreate, onClose, action = "Create" } = props;
  const [failure, setFailure] = useState<RequestFailure>();
  const create = async (event: SubmitEvent) => {
    event.preventDefault();
    const form = new FormData(event.currentTarget as HTMLFormElement);
    try {
      await onCreate((name) => String(form.get(name) ?? ""));
      onClose();
    } catch (error) {
      if (!(error instanceof RequestFailure)) throw error;
      setFailure(error);
    }
  };
  return (
    <Dialog title={title} onClose={onClose}>
      <form onSubmit={create}>
        <FailureNotice failure={failure} />
        {children}
        <div class="dialog-buttons">
          <button type="button" onClick={onClose}>
            Cancel
          </button>
          <button type="submit" class="primary">
            {action}
          </button>
        </div>
      </form>
    </Dialog>
  );
}
