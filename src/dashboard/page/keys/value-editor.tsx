// The editor for a key's value. It shows what saving would change, and asks before it saves broken
// JSON or YAML. Saving fails if another client has changed the key since editing began.

import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { Choice } from "../components/controls.tsx";
import { DialogButtons, type DialogEvents } from "../components/dialog.tsx";
import { FailureNotice, Loading, Notice } from "../components/notice.tsx";
import { RequestFailure } from "../lib/request.ts";
import { askToDiscard } from "../lib/unsaved-text.ts";
import { useAction } from "../lib/use-action.ts";
import { useModule } from "../lib/use-module.ts";
import type { Editor, EditorOptions } from "./code-mirror.ts";
import { dropDraft, keptDrafts, maxDrafts, type VisibleVersion } from "./kept-drafts.ts";
import { detectSyntax, type Syntax, syntaxLabels, syntaxWarning } from "./syntax.ts";
import { contentOf, putKey } from "./undoable-changes.ts";
import { useDraft, valueOfDraft } from "./use-draft.ts";
import { ValueDiff } from "./value-diff.tsx";

interface ValueEditorProps extends DialogEvents {
  readonly name: string;
  readonly current: VisibleVersion;
}

interface EditorFormProps extends ValueEditorProps {
  /** The version from which the editor's text was loaded. */
  readonly base: VisibleVersion;
  readonly onReload: () => void;
}

export function ValueEditor(props: ValueEditorProps) {
  const kept = keptDrafts.value.get(props.name);
  const [base, setBase] = useState(kept?.base ?? props.current);
  if (!kept && keptDrafts.value.size >= maxDrafts) {
    return (
      <Notice tone="warn">Too many keys have unsaved changes. Save or cancel one first.</Notice>
    );
  }
  // The value may have grown since the user chose to edit it. Saving a part would drop its end.
  if (base.value.truncated) return <Notice tone="warn">This value is too large to edit.</Notice>;
  const reload = () => setBase(props.current);
  return <EditorForm key={base.modRevision} {...props} base={base} onReload={reload} />;
}

function EditorForm(props: EditorFormProps) {
  const { name, current, base, onClose, onReload } = props;
  const draft = useDraft(name, base);
  const { initialText } = draft;
  const cancel = () => discardDraft(name) && onClose();
  const [chosenSyntax, setChosenSyntax] = useState<Syntax>();
  const isBinary = !("text" in base.value);
  // The stored value decides first, so that breaking the start of a document does not hide the error.
  const syntaxOf = (text: string): Syntax => {
    if (isBinary) return "text";
    const stored = detectSyntax(name, initialText);
    return chosenSyntax ?? (stored === "text" ? detectSyntax(name, text) : stored);
  };
  const syntax = syntaxOf(draft.settled.text);
  const saving = useSaving(props, draft.latest, syntaxOf);
  const submit = (event: Event) => {
    event.preventDefault();
    void saving.save(saving.warning !== undefined);
  };
  return (
    <form class="editor" onSubmit={submit}>
      {current.modRevision !== saving.seen.modRevision && (
        <ConflictNotice
          onKeep={saving.acceptCurrent}
          onReload={() => discardDraft(name) && onReload()}
        />
      )}
      {!isBinary && (
        <Choice
          label="Syntax"
          options={syntaxLabels}
          value={syntax}
          onChange={(chosen) => {
            setChosenSyntax(chosen);
            saving.clearWarning();
          }}
        />
      )}
      <CodeEditor
        text={initialText}
        edits={draft.latest.current.edits}
        label={isBinary ? "Value, in hexadecimal" : "Value"}
        syntax={syntax}
        onChange={(text, edits) => {
          draft.update(text, edits);
          saving.clearWarning();
        }}
        onSave={() => void saving.save(false)}
        onCancel={cancel}
      />
      <FailureNotice failure={saving.failure} />
      {saving.warning && <Notice tone="warn">{saving.warning}</Notice>}
      <DialogButtons onClose={cancel}>
        <button type="submit" class="primary" disabled={saving.isBusy}>
          {saving.warning ? "Save anyway" : "Save"} {!saving.warning && <kbd>Ctrl Enter</kbd>}
        </button>
      </DialogButtons>
      {/* The comparison is with the current value, because that is what saving replaces. */}
      {draft.preview && (
        <ValueDiff title="Unsaved changes" before={current.value} after={draft.preview} />
      )}
    </form>
  );
}

/** Returns false if the user chooses to keep the key's unsaved text. */
function discardDraft(key: string): boolean {
  if (keptDrafts.value.has(key) && !askToDiscard()) return false;
  dropDraft(key);
  return true;
}

function useSaving(
  { name, current, base, onChanged, onClose }: EditorFormProps,
  draft: ReturnType<typeof useDraft>["latest"],
  syntaxOf: (text: string) => Syntax,
) {
  // The version that a save may replace. It does not follow `current`, so a concurrent write causes a
  // conflict instead of being overwritten.
  const [seen, setSeen] = useState(base);
  const { failure, isBusy, run, clearFailure } = useAction();
  const [warning, setWarning] = useState<string>();
  const isSaving = useRef(false);
  const write = async (ignoreSyntax: boolean) => {
    const saved = draft.current;
    const problem = ignoreSyntax
      ? undefined
      : await syntaxWarning(saved.text, syntaxOf(saved.text));
    if (problem !== undefined) return setWarning(problem);
    const value = valueOfDraft(saved);
    if (!value) {
      const message =
        "The value is not valid hexadecimal. Write each byte as two digits, such as 0a.";
      throw new RequestFailure({ code: "invalid", message });
    }
    await putKey({ key: name, value: contentOf(value, 0), seen, onChanged }, `Saved ${name}`);
    // Text that was typed while the request was in flight is still unsaved.
    if ((keptDrafts.value.get(name) ?? saved).text !== saved.text) return;
    dropDraft(name);
    onClose();
  };
  return {
    seen,
    failure,
    warning,
    isBusy,
    clearWarning: () => setWarning(undefined),
    acceptCurrent() {
      setSeen(current);
      clearFailure();
    },
    async save(ignoreSyntax: boolean) {
      if (isSaving.current) return;
      isSaving.current = true;
      clearFailure();
      await run(() => write(ignoreSyntax)).finally(() => {
        isSaving.current = false;
      });
    },
  };
}

function ConflictNotice(props: { readonly onKeep: () => void; readonly onReload: () => void }) {
  return (
    <Notice tone="warn">
      This key changed while you were editing it.{" "}
      <button type="button" class="link" onClick={props.onKeep}>
        Keep my version
      </button>{" "}
      or{" "}
      <button type="button" class="link" onClick={props.onReload}>
        load the new value
      </button>
    </Notice>
  );
}

/** A CodeMirror editor as a component. It keeps its own text, so remount it to load another one. */
function CodeEditor(props: EditorOptions & { readonly syntax: Syntax }) {
  const { module, failure } = useModule(() => import("./code-mirror.ts"));
  const host = useRef<HTMLDivElement>(null);
  const editor = useRef<Editor | undefined>(undefined);
  const latest = useRef(props);
  latest.current = props;
  useLayoutEffect(() => {
    if (!module || !host.current) return;
    editor.current = module.createEditor(host.current, {
      text: props.text,
      edits: props.edits,
      label: props.label,
      onChange: (text, edits) => latest.current.onChange(text, edits),
      onSave: () => latest.current.onSave(),
      onCancel: () => latest.current.onCancel(),
    });
    return () => editor.current?.destroy();
  }, [module]);
  useLayoutEffect(() => editor.current?.setSyntax(props.syntax), [module, props.syntax]);
  if (failure) return <FailureNotice failure={failure} />;
  return module ? <div ref={host} class="code-editor" /> : <Loading text="Loading the editor" />;
}
