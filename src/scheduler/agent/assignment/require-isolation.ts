// Keeps what a deploy token has supplied from every process that is not isolated.
// model/token-marks.ts describes the design.

import { isAppUser } from "../../../io/process/run-as.ts";
import { isImportedSecret } from "../../shared/changes/import-secrets.ts";
import { keys, prefixes, tokenKeys } from "../../shared/model/keys.ts";
import { appOf } from "../../shared/model/names.ts";
import type { OrderRecord } from "../../shared/model/records.ts";
import { describeMark, markKeyOf } from "../../shared/model/token-marks.ts";
import { textOf } from "../../shared/store/record.ts";
import type { Entry, Store } from "../../shared/store/store.ts";
import { describeUnmarkedValues, lateMark } from "./compat/unmarked-values.ts";

/**
 * Rejects with an IsolationError if the process needs an app's user and lacks it. `values` are the
 * keys that it receives. The caller must have read them already, because a mark is written first.
 */
export async function requireIsolation(
  { spec, generation }: Pick<OrderRecord, "spec" | "generation">,
  values: readonly Entry[],
  store: Pick<Store, "read" | "commit">,
): Promise<void> {
  if (isAppUser(spec.user)) return;
  const { name } = spec;
  const histories = [...new Set([name, appOf(name)])].map((it) => `${prefixes.revisions}${it}/`);
  const { entries } = await store.read([tokenKeys.marks, ...histories]);
  const byKey = new Map(entries.map((entry) => [entry.key, entry]));
  const isSinceMark = (worker: string, revision = Number.POSITIVE_INFINITY) => {
    const mark = byKey.get(markKeyOf(worker));
    return mark !== undefined && revision >= mark.createRevision;
  };
  const revision = byKey.get(keys.revision(name, generation));
  if (isSinceMark(name, revision?.modRevision)) throw new IsolationError(describeMark(name));
  // A token can create such a key for an older generation or another app that names it.
  for (const { key, createRevision } of values) {
    if (isImportedSecret(key) && isSinceMark(key.split("/")[1] ?? "", createRevision)) {
      throw new IsolationError(
        `a deploy token may have written ${key}, so only isolated apps receive it. Start the agent with --isolate-apps, or store a value of your own under another key`,
      );
    }
  }
  const unmarked = describeUnmarkedValues(spec, revision, entries);
  const mark = byKey.get(markKeyOf(name));
  const isLate = mark !== undefined && textOf(mark) === lateMark;
  if (unmarked && !isLate) await store.commit([], [{ put: markKeyOf(name), value: lateMark }]);
  if (unmarked || isLate) throw new IsolationError(unmarked ?? describeMark(name));
}

/** The message names the cause and the remedy. A retry does not help. */
export class IsolationError extends Error {
  override readonly name = "IsolationError";
}
