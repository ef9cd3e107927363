// Changes to keys that show a toast with an Undo button. A write and its undo use compare-and-swap.

import type {
  ChangeReply,
  KeyVersion,
  PutContent,
  RestoreReply,
  RestoreRequest,
  ShownValue,
} from "../../api.ts";
import { formatNumberOf } from "../lib/format.ts";
import { request } from "../lib/request.ts";
import { attempt, showToast, showUndoToast } from "../lib/toasts.ts";

interface Put {
  readonly key: string;
  readonly value: PutContent;
  /** The version that the user last saw, or undefined if the key must not exist yet. */
  readonly seen: KeyVersion | undefined;
  readonly onChanged: () => void;
}

/** Writes the key and shows `done` in a toast. Rejects with a RequestFailure. */
export async function putKey({ key, value, seen, onChanged }: Put, done: string): Promise<void> {
  const put = (content: PutContent, expected: number) =>
    request<ChangeReply>("PUT", "/api/key", { key, expected, ...content });
  const { revision } = await put(value, seen?.modRevision ?? 0);
  onChanged();
  const undo = async () => {
    await (seen
      ? put(contentOf(seen.value, revision - 1), revision)
      : request("DELETE", "/api/key", { key, expected: revision }));
    onChanged();
  };
  showUndoToast(done, seen ? `Restored ${key}` : `Deleted ${key}`, undo, key);
}

/**
 * Returns the content that writes `value` again. If the page does not have the whole value, the
 * server reads it at `revision`.
 */
export function contentOf(value: ShownValue, revision: number): PutContent {
  if ("masked" in value || value.truncated) return { revision };
  return "text" in value ? { text: value.text } : { base64: value.base64 };
}

/**
 * Shows a toast after a deletion, with an Undo button that restores the keys from the store's
 * history. The toast also names the command that does so after it has disappeared.
 */
export function offerRestore(what: RestoreRequest, text: string, onChanged: () => void): void {
  const run = () =>
    attempt(async () => {
      const { count, skipped } = await request<RestoreReply>("POST", "/api/restore", what);
      onChanged();
      const rest =
        skipped > 0 ? `; skipped ${skipped} whose lease had ended or that had been recreated` : "";
      showToast(`Restored ${formatNumberOf(count, "key")}${rest}`);
    });
  const hint = `Or run later: portal revert ${what.revision}`;
  showToast(text, { hint, action: { label: "Undo", run } });
}
