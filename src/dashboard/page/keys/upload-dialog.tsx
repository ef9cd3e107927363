// The dialog that stores a file's bytes, either as a new key or as the next version of an existing
// one. It shows what would change, and warns about a file that is broken JSON or YAML.

import { useMemo, useState } from "preact/hooks";
import { keyText } from "../../../operations/key-files/key-text.ts";
import type { KeyVersion } from "../../api.ts";
import { maxUploadBytes } from "../../limits.ts";
import { viewOfValue } from "../../value-view.ts";
import { Dialog, DialogButtons, type DialogEvents } from "../components/dialog.tsx";
import { FailureNotice, Notice } from "../components/notice.tsx";
import { formatBytes } from "../lib/format.ts";
import { RequestFailure } from "../lib/request.ts";
import { goTo, linkTo } from "../lib/route.ts";
import { useAction } from "../lib/use-action.ts";
import { canonicalKey } from "./key-listing.ts";
import { uploadWarning } from "./syntax.ts";
import { putKey } from "./undoable-changes.ts";
import { ValueDiff } from "./value-diff.tsx";
import { toBase64 } from "./value-text.ts";

/** A larger file is not checked for syntax errors, because that would block the page for too long. */
const maxCheckedBytes = 2 * 1024 * 1024;

interface UploadDialogProps extends DialogEvents {
  /** The prefix for a new key, or the key whose value is replaced. */
  readonly target:
    | { readonly prefix: string }
    | { readonly key: string; readonly current: KeyVersion };
}

export function UploadDialog(props: UploadDialogProps) {
  const { key, setKey, seen, bytes, warning, failure, isBusy, choose, upload } = useUpload(props);
  const start = useMemo(() => bytes && viewOfValue(bytes, toBase64), [bytes]);
  return (
    <Dialog
      title={seen ? `Replace the value of ${key}` : "Upload a file as a new key"}
      isWide={seen !== undefined}
      onClose={props.onClose}
    >
      <form onSubmit={upload}>
        <label>
          File
          <input
            type="file"
            required
            onChange={(event) => choose(event.currentTarget.files?.[0])}
          />
        </label>
        {!seen && (
          <label>
            Key
            <input
              class="mono"
              required
              value={key}
              spellcheck={false}
              autocapitalize="off"
              onInput={(event) => setKey(event.currentTarget.value)}
            />
          </label>
        )}
        {seen && start && !("masked" in seen.value) && (
          <ValueDiff title="Changes" before={seen.value} after={start} />
        )}
        <FailureNotice failure={failure} />
        {warning && <Notice tone="warn">{warning}</Notice>}
        <DialogButtons onClose={props.onClose}>
          <button type="submit" class="primary" disabled={!bytes || isBusy}>
            {warning ? "Upload anyway" : "Upload"}
            {bytes && !warning && ` ${formatBytes(bytes.length)}`}
          </button>
        </DialogButtons>
      </form>
    </Dialog>
  );
}

function useUpload({ target, onChanged, onClose }: UploadDialogProps) {
  const prefix = "prefix" in target ? target.prefix : undefined;
  const [key, setKey] = useState("key" in target ? target.key : target.prefix);
  const [suggestedKey, setSuggestedKey] = useState(prefix);
  // The version is fixed when the dialog opens, so a concurrent write causes a conflict.
  const [seen] = useState("key" in target ? target.current : undefined);
  const [bytes, setBytes] = useState<Uint8Array>();
  const [warning, setWarning] = useState<string>();
  const { failure, isBusy, run, clearFailure } = useAction();
  const choose = (file: File | undefined) =>
    run(async () => {
      clearFailure();
      setBytes(undefined);
      setWarning(undefined);
      if (!file) return;
      if (prefix !== undefined && key === suggestedKey) {
        const suggestion = prefix + keyText(new TextEncoder().encode(file.name));
        setKey(suggestion);
        setSuggestedKey(suggestion);
      }
      setBytes(await readFile(file));
    });
  const upload = (event: Event) => {
    event.preventDefault();
    return run(async () => {
      clearFailure();
      if (!bytes) return;
      const name = canonicalKey(key);
      const view = viewOfValue(bytes, toBase64, maxCheckedBytes);
      const problem = !warning && (await uploadWarning(name, view, seen?.value));
      if (problem) return setWarning(problem);
      const value = { base64: toBase64(bytes) };
      await putKey({ key: name, value, seen, onChanged }, `Uploaded ${name}`);
      if (prefix !== undefined) goTo(linkTo(["keys"], { prefix, key: name }));
      onClose();
    });
  };
  return { key, setKey, seen, bytes, warning, failure, isBusy, choose, upload };
}

/** Reads a file, after checking its size. Rejects with a RequestFailure. */
async function readFile(file: File): Promise<Uint8Array> {
  if (file.size > maxUploadBytes) {
    throw new RequestFailure({
      code: "too-large",
      message: `The file has ${formatBytes(file.size)}, but the dashboard uploads at most ${maxUploadBytes / 2 ** 20} MiB.`,
      hint: "Split the file, or store it elsewhere and keep only its address here.",
    });
  }
  try {
    return new Uint8Array(await file.arrayBuffer());
  } catch (error) {
    const message = `Cannot read the file: ${(error as Error).message}`;
    throw new RequestFailure({ code: "invalid", message });
  }
}
