// The dialog for one change to a user or role. Before a change that takes access away, it shows
// which agents would be locked out.

import type { ComponentChildren } from "preact";
import { useEffect, useState } from "preact/hooks";
import type { AccessChange, AccessPreview } from "../../admin-api.ts";
import { type DialogEvents, FormDialog } from "../components/dialog.tsx";
import { FailureNotice, Notice, Sentence } from "../components/notice.tsx";
import { RequestFailure, request } from "../lib/request.ts";
import { showToast } from "../lib/toasts.ts";

interface ChangeDialogProps extends DialogEvents {
  readonly title: string;
  readonly action: string;
  /** The text of the toast after the change. */
  readonly done: string;
  /** The change, if it takes access away. It is previewed when the dialog opens. */
  readonly revocation?: AccessChange;
  /** Builds the change from the form. The default is `revocation`. May throw a RequestFailure. */
  readonly changeOf?: (field: (name: string) => string) => AccessChange;
  readonly children: ComponentChildren;
}

export function ChangeDialog(props: ChangeDialogProps) {
  const { revocation, changeOf } = props;
  const [preview, setPreview] = useState<AccessPreview | RequestFailure>();
  useEffect(() => {
    if (!revocation) return;
    request<AccessPreview>("POST", "/api/access/preview", revocation).then(setPreview, setPreview);
  }, []);
  const failure = preview instanceof RequestFailure ? preview : undefined;
  const warnings = preview instanceof RequestFailure ? [] : (preview?.warnings ?? []);
  const submit = async (field: (name: string) => string) => {
    await request("POST", "/api/access", changeOf?.(field) ?? revocation);
    props.onChanged();
    showToast(props.done);
  };
  return (
    <FormDialog
      title={props.title}
      action={props.action}
      isDestructive={!changeOf}
      isDisabled={revocation !== undefined && (!preview || failure?.code === "lockout")}
      onSubmit={submit}
      onClose={props.onClose}
    >
      <FailureNotice failure={failure} />
      {warnings.length > 0 && (
        <Notice tone="warn">
          {warnings.map((line) => (
            <p key={line} class={line.startsWith(" ") ? "affected" : ""}>
              <Sentence text={line} />
            </p>
          ))}
        </Notice>
      )}
      {props.children}
    </FormDialog>
  );
}
