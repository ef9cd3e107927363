// The detail panel of a key: its value, history and actions. The panel watches the key and reloads
// when it changes. The server withholds a secret's value until the user asks for it, and the value is
// masked again when the panel closes.

import { useEffect, useRef, useState } from "preact/hooks";
import type { ChangeReply, KeyVersion, KeyView } from "../../api.ts";
import { maxShownValueBytes } from "../../limits.ts";
import { Confirm } from "../components/dialog.tsx";
import { Icon } from "../components/icon.tsx";
import { FailureNotice } from "../components/notice.tsx";
import { formatBytes, formatCount, formatDuration } from "../lib/format.ts";
import { request, withQuery } from "../lib/request.ts";
import { linkTo } from "../lib/route.ts";
import { attempt } from "../lib/toasts.ts";
import { useEvents } from "../lib/use-events.ts";
import { usePermissions } from "../lib/use-permissions.ts";
import { useResource } from "../lib/use-resource.ts";
import { CopyDialog } from "./copy-dialog.tsx";
import { keptDrafts } from "./kept-drafts.ts";
import { KeyHistory } from "./key-history.tsx";
import { offerRestore } from "./undoable-changes.ts";
import { UploadDialog } from "./upload-dialog.tsx";
import { ValueEditor } from "./value-editor.tsx";
import { MaskedNotice, ValueViewer } from "./value-viewer.tsx";

type Mode = "value" | "edit" | "history";

interface KeyPanelProps {
  readonly name: string;
  /** The address of the listing from which the key was opened. */
  readonly listLink: string;
  readonly onChanged: () => void;
}

export function KeyPanel({ name, listLink, onChanged }: KeyPanelProps) {
  const [mode, setMode] = useState<Mode>(keptDrafts.value.has(name) ? "edit" : "value");
  const [isRevealed, setRevealed] = useState(false);
  const { view, failure, reload } = useKey(name, isRevealed);
  const mayWrite = usePermissions().mayWrite(name);
  const current = view?.current;
  const { shown, editable } = useVersions(name, view, mode);
  const reveal = () => setRevealed(true);
  const changeMode = (next: Mode) => {
    setMode(next);
    // The history starts at the revision of `view`, which may have been compacted since.
    if (next === "history") reload();
  };
  const changed = () => {
    reload();
    onChanged();
  };
  return (
    <section class="card key-panel" aria-label={`Key ${name}`}>
      <header>
        <a class="back" href={listLink} aria-label="Back to the key list">
          <Icon name="back" />
        </a>
        <h2 class="key-name">{name}</h2>
        {isRevealed && mode !== "edit" && (
          <button type="button" class="link" onClick={() => setRevealed(false)}>
            Hide value
          </button>
        )}
      </header>
      <FailureNotice failure={failure} isStale={view !== undefined} />
      {view && <Facts view={view} />}
      <div class="key-toolbar">
        <Tabs mode={mode} editable={mayWrite ? editable : undefined} onChange={changeMode} />
        {current && <KeyActions name={name} current={current} onChanged={changed} />}
      </div>
      {mode === "history" && view && (
        <KeyHistory
          name={name}
          view={view}
          mayWrite={mayWrite}
          isRevealed={isRevealed}
          onReveal={reveal}
          onChanged={changed}
        />
      )}
      {mode !== "history" && view && !current && (
        <p class="hint">This key does not exist. Its history may contain earlier values.</p>
      )}
      {mode !== "history" &&
        shown.current &&
        ("masked" in shown.current.value ? (
          <MaskedNotice onReveal={reveal} />
        ) : mode === "value" ? (
          <ValueViewer name={name} value={shown.current.value} />
        ) : (
          <ValueEditor
            name={name}
            current={{ ...shown.current, value: shown.current.value }}
            onChanged={changed}
            onClose={() => setMode("value")}
          />
        ))}
    </section>
  );
}

/** The editor remains available if the key is deleted, or the user could not reach the unsaved text. */
function useVersions(key: string, view: KeyView | undefined, mode: Mode) {
  const current = view?.current;
  const draftBase = view && keptDrafts.value.get(key)?.base;
  const shown = useRef(current);
  if (current || mode !== "edit") shown.current = current;
  else shown.current ??= draftBase;
  return { shown, editable: draftBase ?? current };
}

/** Loads the key and reloads it whenever it changes. */
function useKey(key: string, isRevealed: boolean) {
  const url = withQuery("/api/key", { key, mask: isRevealed ? undefined : "true" });
  const { value, failure, reload } = useResource<KeyView>(url);
  const connection = useEvents(withQuery("/api/watch", { key, mask: "true" }), { changes: reload });
  const wasBroken = useRef(false);
  useEffect(() => {
    // A new stream does not replay the changes that the page has missed.
    if (connection === "open" && wasBroken.current && !failure) reload();
    wasBroken.current = connection === "broken";
  }, [connection]);
  // Keep showing the masked view until the value has loaded, but never the other way around.
  const masked = useRef(value);
  if (!isRevealed) masked.current = value;
  return { view: value ?? masked.current, failure, reload };
}

function Tabs(props: {
  readonly mode: Mode;
  /** The current version, if the user may change it. */
  readonly editable: KeyVersion | undefined;
  readonly onChange: (mode: Mode) => void;
}) {
  const { mode, editable, onChange } = props;
  const isTooLarge = editable !== undefined && editable.value.bytes > maxShownValueBytes;
  return (
    <fieldset class="tabs" aria-label="View">
      <button type="button" aria-pressed={mode === "value"} onClick={() => onChange("value")}>
        Value
      </button>
      <button type="button" aria-pressed={mode === "history"} onClick={() => onChange("history")}>
        History
      </button>
      {editable && (
        <button
          type="button"
          aria-pressed={mode === "edit"}
          disabled={isTooLarge}
          title={
            isTooLarge ? "Download this large value, change it and upload it again" : undefined
          }
          onClick={() => onChange("edit")}
        >
          Edit
        </button>
      )}
    </fieldset>
  );
}

function KeyActions(props: {
  readonly name: string;
  readonly current: KeyVersion;
  readonly onChanged: () => void;
}) {
  const { name, current, onChanged } = props;
  const { mayWrite, mayWriteSome } = usePermissions();
  const [dialog, setDialog] = useState<"copy" | "rename" | "upload" | "delete">();
  const close = () => setDialog(undefined);
  const remove = () =>
    attempt(async () => {
      const body = { key: name, expected: current.modRevision };
      const reply = await request<ChangeReply>("DELETE", "/api/key", body);
      onChanged();
      offerRestore({ key: name, revision: reply.revision }, `Deleted ${name}`, onChanged);
    });
  const button = (opens: typeof dialog, label: string) => (
    <button
      type="button"
      class={opens === "delete" ? "danger" : ""}
      onClick={() => setDialog(opens)}
    >
      {label}
    </button>
  );
  return (
    <>
      <fieldset class="tabs" aria-label="Actions">
        {mayWrite(name) && button("upload", "Replace")}
        {mayWriteSome && button("copy", "Copy to")}
        {mayWrite(name) && button("rename", "Rename")}
        {mayWrite(name) && button("delete", "Delete")}
      </fieldset>
      {(dialog === "copy" || dialog === "rename") && (
        <CopyDialog
          action={dialog}
          from={name}
          isPrefix={false}
          onChanged={onChanged}
          onClose={close}
        />
      )}
      {dialog === "upload" && (
        <UploadDialog target={{ key: name, current }} onChanged={onChanged} onClose={close} />
      )}
      {dialog === "delete" && (
        <Confirm title="Delete this key?" action="Delete" onConfirm={remove} onClose={close}>
          <p>
            <code>{name}</code> ({formatBytes(current.value.bytes)}) will be deleted. You can
            restore it from its history until the store is compacted.
          </p>
        </Confirm>
      )}
    </>
  );
}

function Facts({ view: { current, leaseTtlSeconds } }: { readonly view: KeyView }) {
  if (!current) return null;
  return (
    <dl class="facts">
      <div>
        <dt>Size</dt>
        <dd>{formatBytes(current.value.bytes)}</dd>
      </div>
      <div>
        <dt>Version</dt>
        <dd>{formatCount(current.version)}</dd>
      </div>
      <div>
        <dt>Modified at revision</dt>
        <dd>{formatCount(current.modRevision)}</dd>
      </div>
      {current.lease && (
        <div>
          <dt>Lease</dt>
          <dd>
            <a href={linkTo(["leases"], { id: current.lease })}>{current.lease}</a>
            {leaseTtlSeconds !== undefined &&
              `, expires in ${formatDuration(leaseTtlSeconds * 1000)}`}
          </dd>
        </div>
      )}
    </dl>
  );
}
