// The dialog that copies or renames a key or a prefix. It previews the result as the user types, and
// overwrites only the keys that the user has agreed to, in the state that the preview saw.

import { useEffect, useState } from "preact/hooks";
import type { CopyPreview, CopyReply, CopyRequest } from "../../api.ts";
import { Checkbox } from "../components/controls.tsx";
import { Dialog, DialogButtons, type DialogEvents } from "../components/dialog.tsx";
import { FailureNotice, Notice } from "../components/notice.tsx";
import { formatCount, formatNumberOf } from "../lib/format.ts";
import { RequestFailure, request, withQuery } from "../lib/request.ts";
import { goTo, linkTo } from "../lib/route.ts";
import { showToast } from "../lib/toasts.ts";
import { canonicalKey } from "./key-listing.ts";

const previewDelayMs = 250;
const words = {
  copy: { verb: "Copy", busy: "Copying …", done: "Copied" },
  rename: { verb: "Rename", busy: "Renaming …", done: "Renamed" },
} as const;

interface CopyDialogProps extends DialogEvents {
  readonly action: "copy" | "rename";
  readonly from: string;
  readonly isPrefix: boolean;
}

export function CopyDialog(props: CopyDialogProps) {
  const { action, from, isPrefix, onClose } = props;
  const form = useCopyForm(props);
  const { preview, isBusy } = form;
  const { verb, busy } = words[action];
  const isReady = preview !== undefined && (preview.existing === 0 || form.overwrites);
  const submit = (event: Event) => {
    event.preventDefault();
    if (isReady && !isBusy) void form.run(preview);
  };
  return (
    <Dialog title={`${verb} ${from}`} onClose={onClose}>
      <form onSubmit={submit}>
        <label>
          {isPrefix ? "New prefix" : "New name"}
          <input
            class="mono"
            value={form.to}
            autofocus
            readOnly={isBusy}
            spellcheck={false}
            autocapitalize="off"
            onInput={(event) => form.setTo(event.currentTarget.value)}
          />
        </label>
        <FailureNotice failure={form.failure} />
        {preview && <Consequences {...props} preview={preview} isAtomic={form.isAtomic} />}
        {preview && preview.leased > 0 && (
          <Checkbox isChecked={form.keepsLeases} onChange={form.setKeepsLeases}>
            Keep the leases, so that {formatNumberOf(preview.leased, "key")} will still expire
          </Checkbox>
        )}
        {preview && preview.existing > 0 && (
          <Checkbox isChecked={form.overwrites} onChange={form.setOverwrites}>
            Overwrite {formatNumberOf(preview.existing, "existing key")}
          </Checkbox>
        )}
        <DialogButtons closeLabel={isBusy ? "Close" : "Cancel"} onClose={onClose}>
          <button type="submit" class="primary" disabled={!isReady || isBusy}>
            {isBusy ? busy : verb}
            {!isBusy && isPrefix && preview && ` ${formatNumberOf(preview.count, "key")}`}
          </button>
        </DialogButtons>
      </form>
    </Dialog>
  );
}

function Consequences(
  props: CopyDialogProps & { readonly preview: CopyPreview; readonly isAtomic: boolean },
) {
  const { action, isPrefix, isAtomic } = props;
  const { existing, existingKeys, secrets } = props.preview;
  return (
    <>
      {isPrefix && isAtomic && <p class="hint">All keys are written in one transaction.</p>}
      {!isAtomic && (
        <Notice tone="warn">
          This needs several transactions, so other clients may see some keys before the rest.
          {action === "rename" && " Each key exists under exactly one name at all times."}
        </Notice>
      )}
      {secrets > 0 && (
        <Notice tone="warn">
          {isPrefix
            ? `These keys include ${formatNumberOf(secrets, "secret")}.`
            : "This is a secret."}{" "}
          {action === "rename" && "Workers that use the old name will no longer start. "}
          The new name is not masked until a worker uses it.
        </Notice>
      )}
      {existing > 0 && (
        <Notice tone="warn">
          {existing === 1 ? "This key already exists:" : "These keys already exist:"}
          <ul class="plain mono">
            {existingKeys.map((key) => (
              <li key={key}>{key}</li>
            ))}
          </ul>
          {existing > existingKeys.length &&
            `and ${formatCount(existing - existingKeys.length)} more`}
        </Notice>
      )}
    </>
  );
}

function useCopyForm({ action, from, isPrefix, onChanged, onClose }: CopyDialogProps) {
  const [to, setTo] = useState(from);
  const [keepsLeases, setKeepsLeases] = useState(true);
  const [isBusy, setBusy] = useState(false);
  /** The last failed attempt. Each one causes a new preview. */
  const [attempt, setAttempt] = useState<{ to: string; failure: RequestFailure }>();
  const [needsBatches, setNeedsBatches] = useState(false);
  const { preview, failure } = usePreview({ from, to, isPrefix }, attempt);
  /** Consent to overwrite applies only to the preview for which it was given. */
  const [consent, setConsent] = useState<CopyPreview>();
  const overwrites = preview !== undefined && consent === preview;
  const isAtomic = preview?.fitsOneTransaction === true && !needsBatches;
  const run = async ({ revision, secrets }: CopyPreview) => {
    const body: CopyRequest = {
      from,
      to,
      isPrefix,
      deleteSource: action === "rename",
      dropLeases: !keepsLeases,
      allowBatches: !isAtomic,
      overwriteUpTo: overwrites ? revision : 0,
    };
    setBusy(true);
    try {
      const { count } = await request<CopyReply>("POST", "/api/copy", body);
      const name = canonicalKey(to);
      showToast(
        `${words[action].done} ${isPrefix ? formatNumberOf(count, "key") : from} to ${name}`,
      );
      // The copy of a secret is not masked, so it is not opened.
      const prefix = isPrefix ? name : name.slice(0, name.lastIndexOf("/") + 1);
      goTo(linkTo(["keys"], { prefix, key: isPrefix || secrets > 0 ? undefined : name }));
      onClose();
    } catch (error) {
      if (!(error instanceof RequestFailure)) throw error;
      if (error.code === "not-atomic") setNeedsBatches(true);
      // The dialog may have been closed, and a half-finished result must not go unnoticed.
      if (!document.querySelector("dialog[open]")) {
        showToast(error.message, { kind: "problem", hint: error.hint });
      }
      setAttempt({ to, failure: error });
      setBusy(false);
    }
    onChanged();
  };
  return {
    to,
    setTo,
    keepsLeases,
    setKeepsLeases,
    overwrites,
    setOverwrites: (isAgreed: boolean) => setConsent(isAgreed ? preview : undefined),
    preview,
    isAtomic,
    isBusy,
    failure: attempt?.to === to ? attempt.failure : failure,
    run,
  };
}

/** Loads the preview after a pause in typing. A preview of another destination is never returned. */
function usePreview({ from, to, isPrefix }: CopyRequest, attempt: unknown) {
  const [loaded, setLoaded] = useState<{
    readonly to: string;
    readonly preview?: CopyPreview;
    readonly failure?: RequestFailure;
  }>();
  useEffect(() => {
    setLoaded(undefined);
    if (to === "" || to === from) return;
    const controller = new AbortController();
    const url = withQuery("/api/copy", { from, to, isPrefix: String(isPrefix) });
    const load = async () => {
      try {
        setLoaded({ to, preview: await request("GET", url, undefined, controller.signal) });
      } catch (error) {
        if (error instanceof RequestFailure) setLoaded({ to, failure: error });
        else if (!controller.signal.aborted) throw error;
      }
    };
    const timer = setTimeout(load, previewDelayMs);
    return () => {
      clearTimeout(timer);
      controller.abort();
    };
  }, [to, attempt]);
  return loaded?.to === to ? loaded : { preview: undefined, failure: undefined };
}
