// Lets a burst of writes to one key finish in time on a server that reorders requests, such as etcd.
//
// There, the key's order costs one round trip for each write. The client pays that for as long as the
// backlog fits into the remaining time. Otherwise it sends the overwrites that will be overwritten
// again together, and the server applies those in any order. The write that closes the group waits for
// all of them, and the reads among them wait for the closing write.
//
// Invariant: no later call, and no read of this client, finds an older value than in the strict order,
// provided that one of the two writes after the group succeeds.
//
// Skipping the overwritten values would keep the order too, but would acknowledge writes that no watcher
// sees and that the server might have refused.

import { isDeepStrictEqual } from "node:util";
import type { Access, Turn } from "./turn.ts";

/** The backlog must be too long at the pace of this many replies in a row, so that a pause does not count. */
const minLateReplies = 3;
/** The rest of the time is a reserve, in case the pace drops. */
const maxShareOfTime = 0.8;

/**
 * Examines the backlog behind a write that has just succeeded with `leftMs` of its time limit to spare.
 * Returns the turns that no longer wait for each other.
 */
export function overlapBurst(answered: Turn, roundTripMs: number, leftMs: number): Turn[] {
  const lane = answered.written.find(({ isBusy }) => isBusy);
  if (!lane) return [];
  lane.lateReplies = lane.writes * roundTripMs > maxShareOfTime * leftMs ? lane.lateReplies + 1 : 0;
  if (lane.lateReplies < minLateReplies) return [];
  const chain = overwritesAfter(answered);
  const closing = chain.filter(({ state }) => state === "waiting").at(-2);
  if (!closing) return [];
  const group = chain.slice(0, chain.indexOf(closing));
  // A turn that has given up keeps following the previous write, whose end clears it.
  for (const turn of [...group, closing])
    for (const other of turn.earlier)
      if (other.isRead || turn.state === "waiting") turn.unfollow(other);
  for (const turn of group) {
    for (const other of turn.later) if (other.isRead) other.follow(closing);
    closing.follow(turn);
  }
  return group;
}

/** Returns the chain of overwrites behind `first` that all meet on the same keys, and meet no other write. */
function overwritesAfter(first: Turn): Turn[] {
  const contended = ({ written }: Turn) => written.filter(({ writes }) => writes > 1);
  const lanes = contended(first);
  const chain: Turn[] = [];
  for (let last = first; ; ) {
    const [next, another] = [...last.later].filter(({ isRead }) => !isRead);
    if (another || next?.unclearedWrites !== 1 || !overwrites(next.access, last.access))
      return chain;
    const own = contended(next);
    if (own.length !== lanes.length || !lanes.every((lane) => own.includes(lane))) return chain;
    const reads = next.earlier.filter((other) => other.isRead && next.waitsFor(other));
    if (!reads.every(({ read }) => read.some(({ isBusy }) => isBusy))) return chain;
    chain.push(next);
    last = next;
  }
}

/** Reports whether `next` is applied whenever `previous` is, and replaces all that it has written. */
function overwrites(next: Access, previous: Access): boolean {
  const form = formOf(next);
  return form !== undefined && isDeepStrictEqual(form, formOf(previous));
}

/**
 * Returns what a write keeps of its keys and on which conditions it applies, or undefined if it may depend
 * on the order. A condition on `createRevision`, such as a lock's, is unaffected by further puts.
 */
function formOf({ kind, reads = [], writes = [], txn = {} }: Access): object | undefined {
  const { compare = [], success = [], failure = [] } = txn;
  if (kind !== "write" || reads.length > compare.length || failure.length > 0) return undefined;
  if (compare.some(({ targetUnion }) => targetUnion?.$case !== "createRevision")) return undefined;
  const kept = writes.flatMap(({ key, ignoreValue, ignoreLease }) =>
    ignoreValue || ignoreLease ? { key, ignoreValue, ignoreLease } : [],
  );
  const steps = compare.length > 0 ? ["requestPut"] : ["requestPut", "requestDeleteRange"];
  return success.every(({ request }) => steps.includes(String(request?.$case)))
    ? { compare, kept }
    : undefined;
}
