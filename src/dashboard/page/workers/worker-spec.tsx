// Shows and edits a worker's specification as JSON, with all defaults filled in.

import { useState } from "preact/hooks";
import type { WorkerView } from "../../../scheduler/commands/api/api.ts";
import { DialogButtons } from "../components/dialog.tsx";
import { FailureNotice } from "../components/notice.tsx";
import { JsonText } from "../keys/json-text.tsx";
import { RequestFailure } from "../lib/request.ts";
import { useUnsavedText } from "../lib/unsaved-text.ts";
import { useAction } from "../lib/use-action.ts";
import { useMayChangeWorker } from "../lib/use-permissions.ts";
import { changeWorker } from "../scheduler/change-worker.ts";

export function WorkerSpec({ worker }: { readonly worker: WorkerView }) {
  const [isEditing, setEditing] = useState(false);
  const mayChange = useMayChangeWorker(worker.name) && !worker.spec.partOf;
  const text = JSON.stringify(worker.spec, null, 2);
  if (isEditing)
    return <SpecEditor worker={worker} text={text} onClose={() => setEditing(false)} />;
  return (
    <div class="value spec">
      {mayChange && (
        <button type="button" onClick={() => setEditing(true)}>
          Edit
        </button>
      )}
      {worker.spec.partOf && (
        <p class="hint">
          These settings come from the app {worker.spec.partOf}. Change its portal.yaml, and deploy.
        </p>
      )}
      <pre>
        <JsonText text={text} />
      </pre>
    </div>
  );
}

function SpecEditor(props: {
  readonly worker: WorkerView;
  readonly text: string;
  readonly onClose: () => void;
}) {
  const { worker, onClose } = props;
  const [text, setText] = useState(props.text);
  const [initialText] = useState(props.text);
  const mayDiscard = useUnsavedText(() => text !== initialText);
  // The revision at which editing began. If the worker changes in the meantime, the save fails
  // instead of overwriting that change.
  const [expectedRevision] = useState(worker.revision);
  const { failure, isBusy, run } = useAction();
  const save = async (event: Event) => {
    event.preventDefault();
    await run(async () => {
      const spec = { ...parsed(text), expectedRevision };
      await changeWorker(worker, "replace", `Saved ${worker.name}`, spec);
      onClose();
    });
  };
  return (
    <form class="editor spec" onSubmit={save}>
      <FailureNotice failure={failure} />
      <textarea
        aria-label="Specification"
        value={text}
        rows={24}
        readOnly={isBusy}
        spellcheck={false}
        autofocus
        onInput={(event) => setText(event.currentTarget.value)}
        onKeyDown={(event) => {
          if (event.key === "Enter" && (event.ctrlKey || event.metaKey)) void save(event);
        }}
      />
      <DialogButtons onClose={() => mayDiscard() && onClose()}>
        <button type="submit" class="primary">
          Save <kbd>Ctrl Enter</kbd>
        </button>
      </DialogButtons>
    </form>
  );
}

function parsed(text: string): object {
  try {
    return JSON.parse(text) as object;
  } catch (error) {
    throw new RequestFailure({
      code: "invalid",
      message: `The specification is not valid JSON: ${(error as Error).message}`,
    });
  }
}
