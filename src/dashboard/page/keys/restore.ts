// Shows a toast after a deletion, with an Undo button that restores the keys from the store's
// history.

import type { RestoreReply, RestoreRequest } from "../../api.ts";
import { formatNumberOf } from "../lib/format.ts";
import { request } from "../lib/request.ts";
import { attempt, showToast } from "../lib/toasts.ts";

export function offerRestore(what: RestoreRequest, text: string, onChanged: () => void): void {
  const run = () =>
    attempt(async () => {
      const { count, skipped } = await request<RestoreReply>("POST", "/api/restore", what);
      onChanged();
      const rest = skipped > 0 ? `; skipped ${skipped} that had a lease or had been recreated` : "";
      showToast(`Restored ${formatNumberOf(count, "key")}${rest}`);
    });
  showToast(text, { action: { label: "Undo", run } });
}
