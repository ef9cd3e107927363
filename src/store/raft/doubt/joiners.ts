// A joiner is a member that an unapplied entry makes a voter. That entry may have been committed and
// applied before a crash, because the commit index is not synced and can be lost with the end of the
// log. A leader may therefore have counted the joiner, and a member in doubt must hear from it too.

import { decodeMembershipChange } from "../confchange/conf-change.ts";
import { type Entry, EntryType } from "../types.ts";

export function joinersIn(unapplied: readonly Entry[]): bigint[] {
  const joiners = new Set<bigint>();
  for (const { type, data } of unapplied) {
    if (type === EntryType.normal) continue;
    for (const { kind, id } of decodeMembershipChange(type, data).changes) {
      if (kind === "addVoter" && id !== 0n) joiners.add(id);
      else if (kind === "remove") joiners.delete(id);
    }
  }
  return [...joiners];
}
