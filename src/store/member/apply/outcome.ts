// What comes of applying a command: why it was refused, or nothing, and then its reply is in the writer. A command
// that may take long gives steps that lead there. Invariant: at each of their yields the store's transaction is open, so
// that no reader and no flush sees half of a command.

import type { Steps } from "../../../base/async/steps.ts";
import type { EtcdError } from "../../../wire/errors.ts";
import type { Store } from "../../mvcc/store.ts";

export type Outcome = EtcdError | undefined;
export type Applying = Outcome | Steps<Outcome>;

export function isUnfinished(applying: Applying): applying is Steps<Outcome> {
  return applying !== undefined && "next" in applying;
}

/** Runs a long check, which changes nothing, and then `apply`, unless the check has refused. */
export function* afterCheck(
  store: Store,
  check: Steps<Outcome>,
  apply: () => Applying,
): Steps<Outcome> {
  const txn = store.begin();
  const refusal = yield* check;
  txn.end();
  const applying = refusal ?? apply();
  return isUnfinished(applying) ? yield* applying : applying;
}
