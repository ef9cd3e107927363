// The editor for a key's value. Saving fails if another client has changed the key since editing
// began. JSON is indented for editing and saved in its original style, and the editor warns when it
// is no longer valid.

import { useState } from "preact/hooks";
import type { KeyVersion } from "../../api.ts";
import { FailureNotice, Notice } from "../components/notice.tsx";
import { RequestFailure } from "../lib/request.ts";
import { fromEditedText, jsonSyntaxError, toEditableText } from "./edited-text.ts";
import { putKey } from "./put-key.ts";
import { jsonText } from "./value-text.ts";

interface ValueEditorProps {
  readonly name: string;
  readonly current: KeyVersion;
  readonly onChanged: () => void;
  readonly onClose: () => void;
}

export function ValueEditor({ name, current, onChanged, onClose }: ValueEditorProps) {
  // The version that the edit is based on. It does not follow `current`, so a concurrent write
  // causes a conflict instead of being overwritten.
  const [seen, setSeen] = useState(current);
  const [text, setText] = useState(() => toEditableText(current.value));
  const [failure, setFailure] = useState<RequestFailure>();
  const [isBusy, setBusy] = useState(false);
  const wasJson = jsonText(seen.value) !== undefined;
  const jsonProblem = wasJson ? jsonSyntaxError(text) : undefined;
  const isBinary = !("text" in seen.value);
  const hasConflict = current.modRevision !== seen.modRevision;
  const save = async (event: Event) => {
    event.preventDefault();
    setBusy(true);
    try {
      const value = isBinary
        ? { base64: fromHex(text) }
        : { text: fromEditedText(text, seen.value) };
      await putKey({ key: name, value, seen, onChanged }, `Saved ${name}`);
      onClose();
    } catch (error) {
      if (!(error instanceof RequestFailure)) throw error;
      setFailure(error);
      setBusy(false);
    }
  };
  return (
    <form class="editor" onSubmit={save}>
      <FailureNotice failure={failure} />
      {hasConflict && (
        <Notice tone="warn">
          This key changed while you were editing it.{" "}
          <button
            type="button"
            class="link"
            onClick={() => {
              setSeen(current);
              setFailure(undefined);
            }}
          >
            Keep my version
          </button>{" "}
          or{" "}
          <button
            type="button"
            class="link"
            onClick={() => {
              setSeen(current);
              setText(toEditableText(current.value));
              setFailure(undefined);
            }}
          >
            load the new value
          </button>
        </Notice>
      )}
      <textarea
        value={text}
        aria-label={isBinary ? "Value, in hexadecimal" : "Value"}
        rows={Math.min(24, Math.max(6, text.split("\n").length + 1))}
        spellcheck={false}
        autofocus
        onInput={(event) => setText(event.currentTarget.value)}
        onKeyDown={(event) => {
          if (event.key === "Escape") onClose();
          if (event.key === "Enter" && (event.ctrlKey || event.metaKey)) void save(event);
        }}
      />
      {jsonProblem && <p class="hint warn">The value is no longer valid JSON: {jsonProblem}</p>}
      <div class="dialog-buttons">
        <button type="button" onClick={onClose}>
          Cancel
        </button>
        <button type="submit" class="primary" disabled={isBusy || (isBinary && !isHex(text))}>
          Save <kbd>Ctrl Enter</kbd>
        </button>
      </div>
    </form>
  );
}

function isHex(text: string): boolean {
  return /^(?:\s*[0-9a-fA-F]{2})*\s*$/.test(text);
}

function fromHex(text: string): string {
  const pairs = text.match(/[0-9a-fA-F]{2}/g) ?? [];
  return btoa(pairs.map((pair) => String.fromCharCode(Number.parseInt(pair, 16))).join(""));
}
