// Which leases there are, and what hangs on them, is for those who may read all of it.

import { EtcdErrors, toStatusError } from "../../../wire/errors.ts";
import type { AuthInfo } from "../../auth/auth-info.ts";
import type { AuthStore } from "../../auth/auth-store.ts";
import type { Lessor } from "../../lease/lessor.ts";

/** What takes about a millisecond. */
const keysAtOnce = 5000;

/**
 * Rejects with a StatusError unless `asker` may read every key on these leases. Leases may have a million keys: the
 * loop turns meanwhile, and what users may do must not change until the end.
 */
export async function checkLeasesReadable(
  auth: AuthStore,
  lessor: Pick<Lessor, "keysOf">,
  asker: AuthInfo | undefined,
  ids: Iterable<bigint>,
): Promise<void> {
  if (auth.checkAdmin(asker) === undefined) return;
  const { revision } = auth;
  let looked = 0;
  for (const id of ids) {
    for (const key of lessor.keysOf(id)) {
      const refusal = auth.checkRangeText(asker, key);
      if (refusal) throw toStatusError(refusal);
      looked++;
      if (looked % keysAtOnce === 0) await nextTurn();
    }
  }
  if (auth.revision !== revision) throw toStatusError(EtcdErrors.authOldRevision);
}

function nextTurn(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve));
}
