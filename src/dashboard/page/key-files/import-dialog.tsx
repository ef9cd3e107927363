// The dialog that imports a file. It shows a preview, then the progress, and then the result.

import { useEffect, useRef, useState } from "preact/hooks";
import { displayText } from "../../../operations/key-files/byte-string.ts";
import { describeResult } from "../../../operations/key-files/import-report.ts";
import {
  applyImport,
  type ImportPlan,
  type ImportResult,
} from "../../../operations/key-files/key-import.ts";
import { Dialog, DialogButtons, type DialogEvents } from "../components/dialog.tsx";
import { Meter } from "../components/meter.tsx";
import { FailureNotice, Notice } from "../components/notice.tsx";
import { formatCount, formatNumberOf } from "../lib/format.ts";
import type { RequestFailure } from "../lib/request.ts";
import { showToast } from "../lib/toasts.ts";
import { httpTarget } from "./http-target.ts";
import { ImportOptions, ImportPreview } from "./import-preview.tsx";
import { type ImportChoices, useImportPlan } from "./use-import-plan.ts";

const maxListedConflicts = 100;
const defaultChoices: ImportChoices = {
  prefix: "",
  destinationPrefix: "",
  includesLeased: false,
  keepsExisting: false,
  showsSecrets: false,
};

export function ImportDialog({ onChanged, onClose }: DialogEvents) {
  const [source, setSource] = useState<File>();
  const [choices, setChoices] = useState(defaultChoices);
  const [confirmed, setConfirmed] = useState<ImportPlan>();
  const { file, progress, preview, failure } = useImportPlan(source, choices);
  if (confirmed) {
    const previewAgain = () => {
      setChoices({ ...choices });
      setConfirmed(undefined);
    };
    return <ImportRun plan={confirmed} {...{ onChanged, onClose }} onRetry={previewAgain} />;
  }
  const count = preview?.plan.writes.length ?? 0;
  return (
    <Dialog title="Import keys" isWide onClose={onClose}>
      <label class="button file-button">
        <span>{source ? source.name : "Choose a file"}</span>
        <input
          type="file"
          class="unseen"
          aria-label="File"
          onChange={({ currentTarget: input }) => {
            setSource(input.files?.[0] ?? source);
            // Without this, choosing the same file after correcting it would fire no event.
            input.value = "";
          }}
        />
      </label>
      {!source && (
        <p class="hint">
          The file can come from Export, <code>portal export</code>,{" "}
          <code>etcdctl get --prefix -w json</code> or <code>consul kv export</code>. You see a
          preview before anything is written.
        </p>
      )}
      {file && (
        <ImportOptions
          file={file}
          choices={choices}
          hasHiddenRows={preview?.rows.some(({ isHidden }) => isHidden) ?? false}
          onChange={(change) => setChoices((current) => ({ ...current, ...change }))}
        />
      )}
      <FailureNotice failure={failure} />
      {file?.warnings.map((warning) => (
        <Notice key={warning} tone="warn">
          {warning}
        </Notice>
      ))}
      {source && !preview && !failure && (
        <Meter isProgress share={progress ?? 0} text={file ? "Comparing" : "Reading"} />
      )}
      {preview && <ImportPreview preview={preview} />}
      <DialogButtons onClose={onClose}>
        <button
          type="button"
          class="primary"
          disabled={count === 0}
          onClick={() => setConfirmed(preview?.plan)}
        >
          {count === 0 ? "Import" : `Import ${formatNumberOf(count, "key")}`}
        </button>
      </DialogButtons>
    </Dialog>
  );
}

function ImportRun(
  props: DialogEvents & { readonly plan: ImportPlan; readonly onRetry: () => void },
) {
  const { plan, onChanged, onClose, onRetry } = props;
  const [done, setDone] = useState(0);
  const [result, setResult] = useState<ImportResult<RequestFailure>>();
  const controller = useRef(new AbortController()).current;
  useEffect(() => {
    let isShown = true;
    const warnBeforeLeaving = (event: Event) => event.preventDefault();
    addEventListener("beforeunload", warnBeforeLeaving);
    const progress = { signal: controller.signal, onProgress: setDone };
    void applyImport(httpTarget(), plan, progress).then((result) => {
      removeEventListener("beforeunload", warnBeforeLeaving);
      onChanged();
      const isComplete = result.keys.written.length === plan.writes.length;
      if (isShown && !isComplete) return setResult(result);
      // The result is also reported if the user has navigated away in the meantime.
      showToast(describeResult(result).join(" "), { kind: isComplete ? "done" : "problem" });
      if (isShown) onClose();
    });
    return () => {
      isShown = false;
      controller.abort();
    };
  }, []);
  if (!result) {
    const total = plan.writes.length;
    return (
      <Dialog title="Importing keys" onClose={() => {}}>
        <Meter
          isProgress
          share={done / total}
          text={`${formatCount(done)} of ${formatCount(total)}`}
        />
        <DialogButtons closeLabel="Stop" onClose={() => controller.abort()} />
      </Dialog>
    );
  }
  return <IncompleteImport result={result} onRetry={onRetry} onClose={onClose} />;
}

function IncompleteImport(props: {
  readonly result: ImportResult<RequestFailure>;
  readonly onRetry: () => void;
  readonly onClose: () => void;
}) {
  const { result, onRetry, onClose } = props;
  const { conflict } = result.keys;
  return (
    <Dialog title="The import is incomplete" onClose={onClose}>
      {result.failure && <Notice tone="bad">{result.failure.message}</Notice>}
      <div class="dialog-text">
        {describeResult(result).map((sentence) => (
          <p key={sentence}>{sentence}</p>
        ))}
        {conflict.length > 0 && (
          <ul class="plain mono export-keys">
            {conflict.slice(0, maxListedConflicts).map((key) => (
              <li key={key}>{displayText(key)}</li>
            ))}
            {conflict.length > maxListedConflicts && <li>…</li>}
          </ul>
        )}
      </div>
      <DialogButtons closeLabel="Close" onClose={onClose}>
        <button type="button" class="primary" onClick={onRetry}>
          Preview the rest
        </button>
      </DialogButtons>
    </Dialog>
  );
}
