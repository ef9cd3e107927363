// Transfers up to 0.5.0 write no mark, so only the history shows what their tokens have supplied. A token
// must not erase that evidence, by a delete or by restarts that prune the history, without a mark.

import { prefixes } from "../../../shared/model/keys.ts";
import { appOf } from "../../../shared/model/names.ts";
import { revisionRecordSchema } from "../../../shared/model/records.ts";
import { recordsUnder } from "../../../shared/store/record.ts";
import type { Change, Store } from "../../../shared/store/store.ts";
import { workerOfKey } from "../token-scope.ts";

/** Returns the apps for which `changes` shorten a history that contains a token's change. */
export async function appsLosingEvidence(
  store: Store,
  changes: readonly Change[],
): Promise<string[]> {
  const histories = changes.flatMap((change) =>
    "delete" in change && change.delete.startsWith(prefixes.revisions)
      ? `${prefixes.revisions}${workerOfKey(change.delete)}/`
      : [],
  );
  if (histories.length === 0) return [];
  const { entries } = await store.read([...new Set(histories)]);
  return recordsUnder(entries, "", revisionRecordSchema)
    .filter(({ by, spec }) => by.startsWith("token ") && spec.isolated)
    .map(({ spec }) => appOf(spec.name));
}
