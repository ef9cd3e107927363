// Reads keys, computes new values and writes them with a compare-and-swap on every key's revision.
//
// Invariant: the change is computed again only if no request of the previous attempt has been
// applied or can still be applied.
//
// A request without an answer is in doubt. If it writes a key that existed, the same transaction is
// sent again: that key's revision never returns, so at most one copy succeeds, however late it
// arrives. A missing key gives no such guarantee, because it can be created and deleted in between.
//
// If a copy fails its comparison while another is in doubt, either that copy or another writer
// changed the keys. Finding our value proves nothing, since two increments write equal values. Only
// a different value in the very next version proves a conflict. Anything else is reported as
// "outcomeUnknown". A receipt key would settle every case, but it would need a permission of its
// own and would appear in the application's ranges and watches.

import { backoffDelayMs } from "../../base/async/backoff.ts";
import { withResolvers } from "../../base/async/with-resolvers.ts";
import { insteadOf, Kind, withoutNullish } from "../../base/options/option-rules.ts";
import { ttlKind } from "../../base/options/ttl.ts";
import { Status, StatusError } from "../../base/status.ts";
import { delay, waitAtMost } from "../../io/time/delay.ts";
import { type Bytes, toBytes, toText } from "../bytes.ts";
import { type CallOptions, callKinds, clientOptionRules } from "../call-options.ts";
import type { Caller } from "../connection/caller.ts";
import {
  hasReason,
  invalidArgument,
  OutcomeUnknownError,
  PortalError,
  toPortalError,
} from "../errors.ts";
import { compare } from "./compare.ts";
import { KeyValue } from "./key-value.ts";
import { op } from "./operation.ts";
import type { Txn } from "./txn.ts";
import { grantTtl } from "./write-requests.ts";

/** Return this from the function of `update` to delete the key. */
export const deleteKey: unique symbol = Symbol.for("portal-kv.deleteKey");

/** A key's new value, `deleteKey`, or undefined to leave the key as it is. */
export type Change<Value> = Value | typeof deleteKey | undefined;

/** Computes a change to a key, which is undefined if it is missing. It may run several times. */
export type Updater<Read, Written> = (
  current: Read | undefined,
) => Change<Written> | PromiseLike<Change<Written>>;

/** Computes one change for each key, or undefined to change none. It may run several times. */
export type MultiUpdater<Read, Written> = (
  current: readonly (Read | undefined)[],
) => readonly Change<Written>[] | undefined | PromiseLike<readonly Change<Written>[] | undefined>;

export interface UpdateOptions
  extends Pick<CallOptions, "signal" | "timeoutMs" | "deadline" | "token"> {
  /** How often to run the function before failing with the reason "aborted". Defaults to 100. */
  readonly maxAttempts?: number;
  /**
   * A new time to live for the written keys, as in `put`. `Infinity` makes them permanent. By
   * default, each key keeps its lease.
   */
  readonly ttlMs?: number;
}

export interface UpdateResult<Current> {
  /** True if the update wrote or deleted a key. */
  readonly changed: boolean;
  /** The state after the update, in the form that its function receives. */
  readonly current: Current;
  /** The store revision of that state. */
  readonly revision: number;
}

type Pairs = readonly (KeyValue | undefined)[];

interface Step {
  readonly key: Uint8Array;
  readonly before: KeyValue | undefined;
  readonly change: Change<Uint8Array>;
}

const { signal, timeoutMs, deadline, token } = callKinds;
const rules = clientOptionRules<UpdateOptions>(
  "update",
  {
    signal,
    timeoutMs,
    deadline,
    token,
    maxAttempts: Kind.count,
    ttlMs: { ...ttlKind, isExact: true },
  },
  { ttl: insteadOf("ttlMs"), lease: insteadOf("ttlMs", "use ttlMs, or a transaction") },
);

const conflictBackoff = { initialMs: 2, maxMs: 500, jitter: 1 };
const maxTurnMs = 1_000;

/** The codes of a server's final refusal, which the caller receives unchanged. */
const refusals: ReadonlySet<number> = new Set([
  Status.INVALID_ARGUMENT,
  Status.NOT_FOUND,
  Status.PERMISSION_DENIED,
  Status.RESOURCE_EXHAUSTED,
  Status.FAILED_PRECONDITION,
  Status.UNAUTHENTICATED,
]);

/** @internal Implements `Kv.updateAll`. `txn` is an empty transaction in the keys' namespace. */
export async function updateKeys(
  givenKeys: readonly Bytes[],
  updater: MultiUpdater<KeyValue, Bytes>,
  options: UpdateOptions,
  { caller, txn, prefix }: { caller: Caller; txn: Txn; prefix: Uint8Array },
): Promise<UpdateResult<Pairs>> {
  const keys = distinctKeys(givenKeys);
  const { maxAttempts = 100, ttlMs, ...call } = withoutNullish(rules.read(options));
  const remaining = caller.shareTimeLimit(call);
  let lease: bigint | undefined;
  const queue = [prefix, ...keys].join(" ");
  const queuedAttempt = caller.updateQueues.has(queue) ? 1 : 2;
  const finished = withResolvers<void>();
  using _turn = { [Symbol.dispose]: finished.resolve };
  for (let attempt = 1; ; attempt++) {
    if (attempt === queuedAttempt)
      await caller.waitFor("other updates", remaining(), () =>
        takeTurn(caller, queue, finished.promise),
      );
    const read = await txn.do(...keys.map((key) => op.get(key))).commit(remaining());
    const pairs: Pairs = read.results;
    const changes = await caller.waitFor("the update's function", remaining(), () =>
      updater([...pairs]),
    );
    const steps = stepsOf(keys, pairs, changes);
    if (steps.every(({ change }) => change === undefined))
      return { changed: false, current: pairs, revision: read.revision };
    if (ttlMs !== undefined) lease ??= await grantTtl(caller, ttlMs, remaining());
    const revision = await swap(txn, steps, lease, remaining());
    if (revision !== undefined) {
      const current = steps.map((step) => pairAfter(step, revision, lease));
      return { changed: true, current, revision };
    }
    if (attempt >= maxAttempts) {
      const text = `Cannot update ${namesOf(steps)}: another writer came first in all ${attempt} attempts. Raise maxAttempts, or use a lock`;
      throw new PortalError(Status.ABORTED, text, { notExecuted: true });
    }
    const backoffMs = backoffDelayMs(conflictBackoff, attempt - 1, caller.random);
    await delay(caller.clock, Math.min(backoffMs, remaining().timeoutMs), call.signal);
  }
}

/**
 * After a conflict, one client's updates of the same keys take turns, because racing costs a
 * quadratic number of attempts. A turn expires, so a function that hangs cannot block the others.
 */
function takeTurn({ updateQueues, clock }: Caller, queue: string, finished: Promise<void>) {
  const start = updateQueues.get(queue) ?? Promise.resolve();
  const end = start.then(async () => {
    await waitAtMost(clock, maxTurnMs, finished);
    if (updateQueues.get(queue) === end) updateQueues.delete(queue);
  });
  updateQueues.set(queue, end);
  return start;
}

/** Resolves to the revision of the write, or to undefined after a certain conflict. */
async function swap(
  txn: Txn,
  steps: readonly Step[],
  lease: bigint | undefined,
  options: CallOptions,
): Promise<number | undefined> {
  const writes = steps.filter(({ change }) => change !== undefined);
  const operations = writes.map(({ key, before, change }) =>
    typeof change === "object"
      ? op.put(key, change, lease === undefined ? { ignoreLease: Boolean(before) } : { lease })
      : op.delete(key),
  );
  let copiesInDoubt = 0;
  const result = await txn
    .when(
      ...steps.map(({ key, before }) => compare.modRevision(key, "=", before?.modRevision ?? 0)),
    )
    .do(...operations)
    .otherwise(...writes.map(({ key }) => op.get(key)))
    .commitObserved({ ...options, repeatable: writes.some(({ before }) => before) }, (sent) => {
      copiesInDoubt++;
      sent.then(
        ({ succeeded }) => {
          if (!succeeded) copiesInDoubt--;
        },
        (error: StatusError) => {
          // etcd applies the write that exhausts its quota, and then reports this error.
          if (hasReason(toPortalError(error), "noSpace")) return;
          if (error.notExecuted || refusals.has(error.code)) copiesInDoubt--;
        },
      );
    })
    .catch((error: unknown) => {
      if (copiesInDoubt === 0 || !(error instanceof StatusError)) throw error;
      throw new OutcomeUnknownError(namesOf(writes), error);
    });
  if (result.succeeded) return result.revision;
  if (copiesInDoubt === 0 || writes.some((step, at) => wasOvertaken(step, result.results[at])))
    return undefined;
  throw new OutcomeUnknownError(namesOf(writes));
}

/** Reports whether `now` is the version that directly followed the read, and is not our write. */
function wasOvertaken({ before, change }: Step, now: KeyValue | undefined): boolean {
  if (!before || now?.createRevision !== before.createRevision) return false;
  const mayBeOurs = typeof change === "object" && Buffer.compare(now.value, change) === 0;
  return now.version === before.version + 1 && !mayBeOurs;
}

function distinctKeys(given: readonly Bytes[]): Uint8Array[] {
  if (!Array.isArray(given)) throw invalidArgument("Cannot update: pass the keys as an array");
  const keys = given.map(toBytes);
  if (new Set(keys.map((key) => key.join())).size === keys.length) return keys;
  throw invalidArgument("Cannot update: a key is listed twice. List each key once");
}

/** @internal Throws unless a function has returned undefined or one change for each key. */
export function checkChanges(changes: unknown, count: number): void {
  if (changes === undefined || (Array.isArray(changes) && changes.length === count)) return;
  throw invalidArgument(`Cannot update: the function must return an array of ${count} changes`);
}

function stepsOf(
  keys: readonly Uint8Array[],
  pairs: Pairs,
  changes: readonly Change<Bytes>[] | undefined,
): Step[] {
  checkChanges(changes, keys.length);
  return keys.map((key, at) => {
    const before = pairs[at];
    const change = changes?.[at];
    if (change === deleteKey) return { key, before, change: before && deleteKey };
    return { key, before, change: change === undefined ? undefined : toBytes(change) };
  });
}

function pairAfter({ key, before, change }: Step, revision: number, lease: bigint | undefined) {
  if (typeof change !== "object") return change === deleteKey ? undefined : before;
  return new KeyValue({
    key,
    value: change,
    createRevision: before?.createRevision ?? revision,
    modRevision: revision,
    version: (before?.version ?? 0) + 1,
    lease: lease ?? before?.lease ?? 0n,
  });
}

function namesOf(steps: readonly Step[]): string {
  return steps.map(({ key }) => JSON.stringify(toText(key))).join(", ");
}
