// Lists one level of the key hierarchy, page by page: folders with their key counts, and keys.

import { useEffect, useRef, useState } from "preact/hooks";
import type { ChangeReply, LevelEntry, LevelView } from "../../api.ts";
import { Confirm } from "../components/dialog.tsx";
import { Icon } from "../components/icon.tsx";
import { Empty, FailureNotice, Loading } from "../components/notice.tsx";
import { formatCount, formatNumberOf } from "../lib/format.ts";
import { request, withQuery } from "../lib/request.ts";
import { linkTo } from "../lib/route.ts";
import { attempt, showToast } from "../lib/toasts.ts";
import { usePermissions } from "../lib/use-permissions.ts";
import { useResource } from "../lib/use-resource.ts";
import { CopyDialog } from "./copy-dialog.tsx";
import { OwnPrefixes } from "./own-prefixes.tsx";
import { offerRestore } from "./undoable-changes.ts";

interface LevelListProps {
  readonly prefix: string;
  readonly selected: string | undefined;
  /**
   * Counters of the changes made from this page and by other clients. The list reloads when one
   * increases.
   */
  readonly changes: { readonly own: number; readonly others: number };
  readonly onChanged: () => void;
}

const pageSize = 200;

export function LevelList(props: LevelListProps) {
  const { selected, changes, onChanged } = props;
  const first = useResource<LevelView>(
    withQuery("/api/keys", { prefix: props.prefix, limit: pageSize }),
  );
  const [more, setMore] = useState<readonly LevelView[]>([]);
  useEffect(() => {
    setMore([]);
    if (changes.own > 0) first.reload();
  }, [props.prefix, changes.own]);
  useEffect(() => {
    // Once the user has loaded further pages, do not reload, because the rows would shift while
    // being read.
    if (changes.others > 0 && more.length === 0) first.reload();
  }, [changes.others]);
  // Keep showing the previous level until the new one has loaded.
  const last = useRef(first.value);
  last.current = first.value ?? (first.failure ? undefined : last.current);
  const level = last.current;
  if (!level) {
    if (!first.failure) return <Loading />;
    return first.failure.code === "forbidden" ? (
      <OwnPrefixes />
    ) : (
      <FailureNotice failure={first.failure} />
    );
  }
  const { prefix } = level;
  if (level.count === 0) return <NoKeys prefix={prefix} />;
  const pages = [level, ...more];
  const { next } = pages.at(-1) as LevelView;
  const loadMore = () =>
    attempt(async () => {
      const url = withQuery("/api/keys", { prefix, from: next, limit: pageSize });
      const page = await request<LevelView>("GET", url);
      setMore([...more, page]);
    });
  return (
    <>
      <FailureNotice failure={first.failure} isStale />
      <ul class="names">
        {pages.flatMap(({ entries }) =>
          entries.map((entry) => (
            <Entry
              key={entry.kind + entry.key}
              entry={entry}
              prefix={prefix}
              isSelected={entry.key === selected}
            />
          )),
        )}
      </ul>
      {next !== undefined && (
        <button type="button" class="wide" onClick={loadMore}>
          Show more
        </button>
      )}
      <LevelFooter prefix={prefix} count={level.count} onChanged={onChanged} />
    </>
  );
}

function LevelFooter(props: {
  readonly prefix: string;
  readonly count: number;
  readonly onChanged: () => void;
}) {
  const { prefix, count, onChanged } = props;
  const { mayWrite, mayWriteSome } = usePermissions();
  const [dialog, setDialog] = useState<"copy" | "rename" | "delete">();
  const close = () => setDialog(undefined);
  return (
    <>
      <footer class="level-foot">
        <span>{formatNumberOf(count, "key")} in total</span>
        {prefix !== "" && mayWriteSome && (
          <button type="button" class="link" onClick={() => setDialog("copy")}>
            Copy all
          </button>
        )}
        {prefix !== "" && mayWrite(prefix) && (
          <>
            <button type="button" class="link" onClick={() => setDialog("rename")}>
              Rename all
            </button>
            <button type="button" class="link danger" onClick={() => setDialog("delete")}>
              Delete all
            </button>
          </>
        )}
      </footer>
      {dialog === "delete" && <DeleteAll {...props} onClose={close} />}
      {(dialog === "copy" || dialog === "rename") && (
        <CopyDialog action={dialog} from={prefix} isPrefix onChanged={onChanged} onClose={close} />
      )}
    </>
  );
}

function Entry(props: {
  readonly entry: LevelEntry;
  readonly prefix: string;
  readonly isSelected: boolean;
}) {
  const { entry, prefix, isSelected } = props;
  const isFolder = entry.kind === "folder";
  const level = prefix.slice(0, prefix.lastIndexOf("/") + 1);
  const name = entry.key.slice(level.length) || "(empty name)";
  const query = isFolder ? { prefix: entry.key } : { prefix, key: entry.key };
  return (
    <li>
      <a data-row href={linkTo(["keys"], query)} aria-current={isSelected ? "true" : undefined}>
        <Icon name={isFolder ? "folder" : "key"} />
        <span class="name">{name}</span>
        {isFolder ? (
          <span class="number" title={formatNumberOf(entry.count, "key")}>
            {formatCount(entry.count)}
          </span>
        ) : (
          entry.lease && <span class="tag">lease</span>
        )}
      </a>
    </li>
  );
}

function NoKeys({ prefix }: { readonly prefix: string }) {
  if (prefix !== "") return <Empty title="No keys match this prefix">Try a shorter prefix.</Empty>;
  return (
    <Empty title="There are no keys yet" command="portal put greeting hello">
      Press <kbd>n</kbd> to create one, or run:
    </Empty>
  );
}

function DeleteAll(props: {
  readonly prefix: string;
  readonly count: number;
  readonly onClose: () => void;
  readonly onChanged: () => void;
}) {
  const { prefix, count, onClose, onChanged } = props;
  const what = formatNumberOf(count, "key");
  const remove = () =>
    attempt(async () => {
      const { revision, count } = await request<ChangeReply>("DELETE", "/api/key", { prefix });
      onChanged();
      const text = `Deleted ${formatNumberOf(count, "key")}`;
      // A deletion that finds no key creates no revision, so `revision` belongs to another change.
      if (count === 0) showToast(text);
      else offerRestore({ prefix, revision }, text, onChanged);
    });
  return (
    <Confirm
      title={`Delete ${what}?`}
      action={`Delete ${what}`}
      onConfirm={remove}
      onClose={onClose}
    >
      <p>
        All keys that start with <code>{prefix}</code> will be deleted, including those in
        subfolders. Programs that use these keys are affected immediately.
      </p>
    </Confirm>
  );
}
