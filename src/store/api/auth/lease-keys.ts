// Authorizes the calls that list leases or their keys. The user must be allowed to read every key
// attached to those leases.

import { EtcdErrors, toStatusError } from "../../../wire/errors.ts";
import type { AuthInfo } from "../../auth/auth-info.ts";
import type { AuthStore } from "../../auth/auth-store.ts";
import type { Lessor } from "../../lease/lessor.ts";

/**
 * Number of keys checked between yields to the event loop, which is about a millisecond of work.
 */
const keysPerTurn = 5000;

/**
 * Rejects with a `StatusError` unless `principal` may read every key on these leases. A lease can
 * have a million keys, so the check yields to the event loop. It also rejects if users or roles
 * change in the meantime.
 */
export async function checkLeasesReadable(
  auth: AuthStore,
  lessor: Pick<Lessor, "keysOf">,
  principal: AuthInfo | undefined,
  ids: Iterable<bigint>,
): Promise<void> {
  if (auth.checkAdmin(principal) === undefined) return;
  const { revision } = auth;
  let checked = 0;
  for (const id of ids) {
    for (const key of lessor.keysOf(id)) {
      const refusal = auth.checkRangeText(principal, key);
      if (refusal) throw toStatusError(refusal);
      checked++;
      if (checked % keysPerTurn === 0) await nextTurn();
    }
  }
  if (auth.revision !== revision) throw toStatusError(EtcdErrors.authOldRevision);
}

function nextTurn(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve));
}
