// The versions of a key, newest first, each with buttons that compare and restore it.

import { useLayoutEffect, useRef, useState } from "preact/hooks";
import type { HistoryEntry, HistoryView, KeyView } from "../../api.ts";
import { FailureNotice, Loading } from "../components/notice.tsx";
import { formatBytes, formatCount } from "../lib/format.ts";
import { request, withQuery } from "../lib/request.ts";
import { attempt, showToast } from "../lib/toasts.ts";
import { useResource } from "../lib/use-resource.ts";
import { contentOf, putKey } from "./undoable-changes.ts";
import { valuePreview } from "./value-text.ts";
import { MaskedNotice, ValueViewer } from "./value-viewer.tsx";
import { type ListedVersion, VersionComparison, type VersionPair } from "./version-comparison.tsx";

interface KeyHistoryProps {
  readonly name: string;
  readonly view: KeyView;
  readonly mayWrite: boolean;
  readonly isRevealed: boolean;
  readonly onReveal: () => void;
  readonly onChanged: () => void;
}

export function KeyHistory(props: KeyHistoryProps) {
  const { name, view, isRevealed, onReveal } = props;
  const { entries, failure, isCompacted, more } = useHistory(name, view, isRevealed);
  const [pair, setPair] = useState<VersionPair>();
  // The pair holds its values, so it must not outlive the user's request to see them.
  useLayoutEffect(() => {
    if (!isRevealed) setPair(undefined);
  }, [isRevealed]);
  // While the history reloads, its newest entry may already have been replaced.
  const newest = entries?.[0]?.modRevision ?? 0;
  const newestReadAt = newest === view.current?.modRevision ? view.revision : newest;
  const listed = (entries ?? []).map((entry, index, all) => {
    const newer = all[index - 1];
    return { ...entry, readAt: newer ? newer.modRevision - 1 : newestReadAt };
  });
  const versions = listed.filter((entry) => entry.type === "put");
  /** Compares a version with its predecessor, or the oldest one with its successor. */
  const compare = (version: (typeof versions)[number]) => {
    const index = Math.min(versions.indexOf(version), versions.length - 2);
    setPair({ from: versions[index + 1] as ListedVersion, to: versions[index] as ListedVersion });
  };
  return (
    <>
      {pair && (
        <VersionComparison
          name={name}
          versions={versions}
          pair={pair}
          isRevealed={isRevealed}
          onReveal={onReveal}
          onChange={setPair}
        />
      )}
      {!entries && (failure ? <FailureNotice failure={failure} /> : <Loading />)}
      {entries?.length === 0 && <p class="hint">This key has no recorded history.</p>}
      <ol class="plain history">
        {listed.map((entry) =>
          entry.type === "delete" ? (
            <li key={entry.modRevision} class="delete">
              <span class="number">{formatCount(entry.modRevision)}</span> deleted
            </li>
          ) : (
            <Version
              key={entry.modRevision}
              {...props}
              version={entry}
              onCompare={versions.length > 1 ? () => compare(entry) : undefined}
            />
          ),
        )}
      </ol>
      {more && (
        <button type="button" class="wide" onClick={more.load}>
          {more.label}
        </button>
      )}
      {isCompacted && <p class="hint">Older history has been compacted.</p>}
    </>
  );
}

/** Loads the first page of the history, and further pages when the user asks for them. */
function useHistory(key: string, { current, revision }: KeyView, isRevealed: boolean) {
  const urlOf = (before: number, isEarlier: boolean) =>
    withQuery("/api/history", {
      key,
      before,
      earlier: isEarlier ? "true" : undefined,
      mask: isRevealed ? undefined : "true",
    });
  // A deleted key has no current version to start from, so ask for its earlier history.
  const { value, failure } = useResource<HistoryView>(urlOf(revision + 1, current === undefined));
  // Keep showing the previous page while the next one loads, unless it has values to be masked.
  const previous = useRef({ value, isRevealed });
  if (value || failure || (previous.current.isRevealed && !isRevealed)) {
    previous.current = { value, isRevealed };
  }
  const first = previous.current.value;
  // Further pages continue one particular first page, so they are dropped when that changes.
  const id = `${first?.entries[0]?.modRevision} ${isRevealed}`;
  const fresh = { id, pages: [] as readonly HistoryView[], isEarlier: current === undefined };
  const [loaded, setLoaded] = useState<typeof fresh>();
  const { pages, isEarlier } = loaded?.id === id ? loaded : fresh;
  if (!first) return { failure };
  const last = pages.at(-1) ?? first;
  const entries: readonly HistoryEntry[] = [first, ...pages].flatMap((page) => page.entries);
  const loader = (label: string, before: number, isEarlier: boolean) => ({
    label,
    load: () =>
      attempt(async () => {
        const page = await request<HistoryView>("GET", urlOf(before, isEarlier));
        setLoaded({ id, pages: [...pages, page], isEarlier });
        if (page.entries.length === 0) showToast("No earlier history is available");
      }),
  });
  const oldest = entries.at(-1);
  const more =
    last.before !== undefined
      ? loader("Show older versions", last.before, isEarlier)
      : oldest && !isEarlier && !last.compacted
        ? loader("Show history before the key was created", oldest.modRevision, true)
        : undefined;
  return { entries, isCompacted: last.compacted, more };
}

interface VersionProps extends KeyHistoryProps {
  readonly version: ListedVersion;
  readonly onCompare: (() => void) | undefined;
}

function Version({ name, view, version, mayWrite, onChanged, onCompare, onReveal }: VersionProps) {
  const { value, modRevision, readAt } = version;
  const [isOpen, setOpen] = useState(false);
  const restore = () =>
    attempt(() =>
      putKey(
        { key: name, value: contentOf(value, readAt), seen: view.current, onChanged },
        `Restored ${name} to revision ${formatCount(modRevision)}`,
      ),
    );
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
          {formatCount(modRevision)}
        </span>
        <span class="preview">{valuePreview(value)}</span>
        <span class="number">{formatBytes(value.bytes)}</span>
      </button>
      {onCompare && (
        <button type="button" class="link" onClick={onCompare}>
          Compare
        </button>
      )}
      {modRevision === view.current?.modRevision ? (
        <span class="tag">current</span>
      ) : (
        mayWrite && (
          <button type="button" class="link" onClick={restore}>
            Restore
          </button>
        )
      )}
      {isOpen &&
        ("masked" in value ? (
          <MaskedNotice onReveal={onReveal} />
        ) : (
          <ValueViewer name={name} value={value} revision={readAt} />
        ))}
    </li>
  );
}
