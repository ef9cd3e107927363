// Writes a key with compare-and-swap and shows a toast with an Undo button. The undo is also a
// compare-and-swap.

import type { ChangeReply, KeyVersion } from "../../api.ts";
import { request } from "../lib/request.ts";
import { showToast, showUndoToast } from "../lib/toasts.ts";

type Content = { readonly text: string } | { readonly base64: string };

interface Put {
  readonly key: string;
  readonly value: Content;
  /** The version that the user last saw, or undefined if the key must not exist yet. */
  readonly seen: KeyVersion | undefined;
  readonly onChanged: () => void;
}

/** Writes the key and shows `done` in a toast. Rejects with a RequestFailure. */
export async function putKey({ key, value, seen, onChanged }: Put, done: string): Promise<void> {
  const put = (content: Content, expected: number) => {
    const body = "text" in content ? { text: content.text } : { base64: content.base64 };
    return request<ChangeReply>("PUT", "/api/key", { key, expected, ...body });
  };
  const { revision } = await put(value, seen?.modRevision ?? 0);
  onChanged();
  if (seen?.value.truncated) return showToast(done);
  const undo = async () => {
    await (seen
      ? put(seen.value, revision)
      : request("DELETE", "/api/key", { key, expected: revision }));
    onChanged();
  };
  showUndoToast(done, seen ? `Restored ${key}` : `Deleted ${key}`, undo, key);
}
