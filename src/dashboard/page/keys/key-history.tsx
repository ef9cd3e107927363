// The previous versions of a key, newest first, each with a button that restores it.

import { useState } from "preact/hooks";
import type { HistoryEntry, HistoryView, KeyVersion, KeyView } from "../../api.ts";
import { Loading } from "../components/loading.tsx";
import { FailureNotice } from "../components/notice.tsx";
import { formatBytes, formatCount } from "../lib/format.ts";
import { request, withQuery } from "../lib/request.ts";
import { attempt, showToast } from "../lib/toasts.ts";
import { useResource } from "../lib/use-resource.ts";
import { putKey } from "./put-key.ts";
import { valuePreview } from "./value-text.ts";
import { ValueViewer } from "./value-viewer.tsx";

interface KeyHistoryProps {
  readonly name: string;
  readonly current: KeyVersion | undefined;
  readonly mayWrite: boolean;
  readonly onChanged: () => void;
}

export function KeyHistory({ name, current, mayWrite, onChanged }: KeyHistoryProps) {
  // A deleted key has no current version to start from, so ask for its earlier history.
  const isDeleted = current === undefined;
  const first = useResource<HistoryView>(
    withQuery("/api/history", {
      key: name,
      earlier: isDeleted ? "true" : undefined,
      // Including the revision changes the URL after each write, which bypasses the cached
      // response.
      before: current && current.modRevision + 1,
    }),
  );
  const [more, setMore] = useState<readonly HistoryView[]>([]);
  if (!first.value) {
    return first.failure ? <FailureNotice failure={first.failure} /> : <Loading />;
  }
  const pages = [first.value, ...more];
  const last = pages.at(-1) as HistoryView;
  const entries = pages.flatMap((page) => page.entries);
  const oldest = entries.at(-1);
  const load = (query: { before: number; earlier?: string }) =>
    attempt(async () => {
      const url = withQuery("/api/history", { key: name, ...query });
      const page = await request<HistoryView>("GET", url);
      setMore([...more, page]);
      if (page.entries.length === 0) showToast("No earlier history is available");
    });
  const mayHaveEarlier =
    !isDeleted && last.before === undefined && !last.compacted && more.length === 0;
  return (
    <>
      {entries.length === 0 && <p class="hint">This key has no recorded history.</p>}
      <ol class="history">
        {entries.map((entry) => (
          <Version
            key={`${entry.type}${entry.modRevision}`}
            name={name}
            entry={entry}
            current={current}
            mayWrite={mayWrite}
            onChanged={onChanged}
          />
        ))}
      </ol>
      {last.before !== undefined && (
        <button type="button" class="wide" onClick={() => load({ before: last.before as number })}>
          Show older versions
        </button>
      )}
      {mayHaveEarlier && oldest && (
        <button
          type="button"
          class="wide"
          onClick={() => load({ before: oldest.modRevision, earlier: "true" })}
        >
          Show history before the key was created
        </button>
      )}
      {last.compacted && <p class="hint">Older history has been compacted.</p>}
    </>
  );
}

function Version(props: KeyHistoryProps & { readonly entry: HistoryEntry }) {
  const { name, entry, current, mayWrite, onChanged } = props;
  const [isOpen, setOpen] = useState(false);
  if (entry.type === "delete") {
    return (
      <li class="delete">
        <span class="number">{formatCount(entry.modRevision)}</span> deleted
      </li>
    );
  }
  const isCurrent = entry.modRevision === current?.modRevision;
  const restoreVersion = () =>
    attempt(async () => {
      // The history list truncates long values, so fetch the full value.
      const url = withQuery("/api/key", { key: name, revision: entry.modRevision });
      const { current: old } = await request<KeyView>("GET", url);
      if (!old) return;
      if (old.value.truncated) {
        showToast("This value is too large to restore from the dashboard", { kind: "problem" });
        return;
      }
      const done = `Restored ${name} to revision ${formatCount(entry.modRevision)}`;
      await putKey({ key: name, value: old.value, seen: current, onChanged }, done);
    });
  return (
    <li>
      <button
        type="button"
        class="version"
        data-row
        aria-expanded={isOpen}
        onClick={() => setOpen(!isOpen)}
      >
        <span class="number" title="Revision">
          {formatCount(entry.modRevision)}
        </span>
        <span class="preview">{valuePreview(entry.value)}</span>
        <span class="number">{formatBytes(entry.value.bytes)}</span>
      </button>
      {isCurrent ? (
        <span class="tag">current</span>
      ) : (
        mayWrite && (
          <button type="button" class="link" onClick={restoreVersion}>
            Restore
          </button>
        )
      )}
      {isOpen && <ValueViewer value={entry.value} />}
    </li>
  );
}
