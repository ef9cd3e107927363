// The detail panel of a key: its value, history and actions. The panel watches the key and reloads
// when it changes.

import { useState } from "preact/hooks";
import type { ChangeReply, KeyView } from "../../api.ts";
import { Confirm } from "../components/confirm.tsx";
import { Icon } from "../components/icon.tsx";
import { FailureNotice } from "../components/notice.tsx";
import { formatBytes, formatCount, formatDuration } from "../lib/format.ts";
import { request, withQuery } from "../lib/request.ts";
import { linkTo } from "../lib/route.ts";
import { attempt } from "../lib/toasts.ts";
import { useEvents } from "../lib/use-events.ts";
import { usePermissions } from "../lib/use-permissions.ts";
import { useResource } from "../lib/use-resource.ts";
import { KeyHistory } from "./key-history.tsx";
import { offerRestore } from "./restore.ts";
import { ValueEditor } from "./value-editor.tsx";
import { ValueViewer } from "./value-viewer.tsx";

interface KeyPanelProps {
  readonly name: string;
  /** The prefix of the listing from which the key was opened. */
  readonly prefix: string;
  readonly onChanged: () => void;
}

export function KeyPanel({ name, prefix, onChanged }: KeyPanelProps) {
  const {
    value: view,
    failure,
    reload,
  } = useResource<KeyView>(withQuery("/api/key", { key: name }));
  const [mode, setMode] = useState<"value" | "edit" | "history" | "delete">("value");
  useEvents(withQuery("/api/watch", { key: name }), { changes: reload });
  const mayWrite = usePermissions().mayWrite(name);
  const current = view?.current;
  const changed = () => {
    reload();
    onChanged();
  };
  const remove = (expected: number) =>
    attempt(async () => {
      const reply = await request<ChangeReply>("DELETE", "/api/key", { key: name, expected });
      changed();
      offerRestore({ key: name, revision: reply.revision }, `Deleted ${name}`, changed);
    });
  return (
    <section class="card key-panel" aria-label={`Key ${name}`}>
      <header>
        <a class="back" href={linkTo(["keys"], { prefix })} aria-label="Back to the key list">
          <Icon name="back" />
        </a>
        <h2 class="key-name">{name}</h2>
      </header>
      <FailureNotice failure={failure} isStale={view !== undefined} />
      {view && <Facts view={view} />}
      <fieldset class="tabs" aria-label="View">
        <button type="button" aria-pressed={mode === "value"} onClick={() => setMode("value")}>
          Value
        </button>
        <button type="button" aria-pressed={mode === "history"} onClick={() => setMode("history")}>
          History
        </button>
        {current && mayWrite && (
          <>
            <button
              type="button"
              aria-pressed={mode === "edit"}
              disabled={current.value.truncated}
              onClick={() => setMode("edit")}
            >
              Edit
            </button>
            <button type="button" class="danger" onClick={() => setMode("delete")}>
              Delete
            </button>
          </>
        )}
      </fieldset>
      {mode === "history" && (
        <KeyHistory name={name} current={current} mayWrite={mayWrite} onChanged={changed} />
      )}
      {mode === "edit" && current && (
        <ValueEditor
          name={name}
          current={current}
          onChanged={changed}
          onClose={() => setMode("value")}
        />
      )}
      {(mode === "value" || mode === "delete") && current && <ValueViewer value={current.value} />}
      {mode === "value" && view && !current && (
        <p class="hint">This key does not exist. Its history may contain earlier values.</p>
      )}
      {mode === "delete" && current && (
        <Confirm
          title="Delete this key?"
          action="Delete"
          onConfirm={() => remove(current.modRevision)}
          onClose={() => setMode("value")}
        >
          <p>
            <code>{name}</code> ({formatBytes(current.value.bytes)}) will be deleted. You can
            restore it from its history until the store is compacted.
          </p>
        </Confirm>
      )}
    </section>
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
