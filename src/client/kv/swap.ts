// Writes the result of an update with a compare-and-swap on every key's revision.
//
// Invariant: a conflict is reported only if no request of this attempt has been applied or can still
// be applied, so the caller may then compute the change again.
//
// On Portal, the write has a number, which settles a lost reply. The rest of this comment applies where
// it has none, as on etcd.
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

import { StatusError } from "../../base/status.ts";
import {
  type Compare,
  Compare_CompareResult as CompareResult,
  Compare_CompareTarget as CompareTarget,
  type DeepPartial,
  type RequestOp,
  type TxnResponse,
} from "../../wire/generated/rpc.ts";
import { toText } from "../bytes.ts";
import { type CallOptions, callRules } from "../call-options.ts";
import type { Caller } from "../connection/caller.ts";
import type { Turn } from "../connection/turn.ts";
import { hasReason, OutcomeUnknownError } from "../errors.ts";
import type { KeyValue } from "./key-value.ts";
import type { Keyspace } from "./keyspace.ts";
import { responseBody } from "./operation.ts";

export type Pairs = readonly (KeyValue | undefined)[];

export interface Step {
  readonly key: Uint8Array;
  /** The stored pair. */
  readonly before: KeyValue | undefined;
  /** The pair to store. The key is only compared if this is `before`. */
  readonly after: KeyValue | undefined;
  /** The key's new lease. By default, it keeps its lease. */
  readonly lease: bigint | undefined;
}

export interface SwapResult {
  readonly revision: number;
  /** After a conflict, the pairs that are stored instead. */
  readonly found?: Pairs;
}

export interface SwapDependencies {
  readonly caller: Caller;
  readonly keyspace: Keyspace;
  readonly turn: Turn;
}

/** Reads the keys at one revision. One key needs no transaction, which would cost both sides more. */
export async function readPairs(
  keys: readonly Uint8Array[],
  options: CallOptions,
  { caller, keyspace }: SwapDependencies,
): Promise<Required<SwapResult>> {
  const { range, txn } = caller.transport.kv;
  if (keys[0] && keys.length === 1) {
    const { kvs, header } = await caller.read(range, { key: keyspace.key(keys[0]) }, options);
    return { revision: header?.revision ?? 0, found: [kvs[0] && keyspace.keyValue(kvs[0])] };
  }
  const success = keys.map((key) => getOf(keyspace.key(key)));
  const response = await caller.read(txn, { success }, options);
  return { revision: response.header?.revision ?? 0, found: pairsOf(response, keyspace) };
}

/** Commits `steps`. `doubt` counts the copies of a write that may take or have taken effect. */
export async function swap(
  steps: readonly Step[],
  options: CallOptions,
  doubt: { copies: number },
  dependencies: SwapDependencies,
): Promise<SwapResult> {
  const { caller, keyspace, turn } = dependencies;
  const writes = steps.filter(({ before, after }) => after !== before);
  const names = () => namesOf(writes.map(({ key }) => key));
  const request = requestOf(steps, keyspace);
  const send = writes.length > 0 ? caller.write : caller.read;
  const { signal, token, timeoutMs } = options;
  const hasGuard = writes.some(({ before }) => before);
  const limits = { signal, token, timeoutMs, tally: doubt, repeatable: hasGuard } as CallOptions;
  let response: TxnResponse;
  try {
    response = await send(caller.transport.kv.txn, request, limits, callRules, turn);
  } catch (error) {
    // etcd applies the write that exhausts its quota, and then reports this error.
    if (writes.length > 0 && hasReason(error, "noSpace") && doubt.copies++ === 0)
      if (await isUnchanged(writes, options, dependencies)) doubt.copies = 0;
    if (doubt.copies === 0 || !(error instanceof StatusError)) throw error;
    throw new OutcomeUnknownError(names(), error);
  }
  const revision = response.header?.revision ?? 0;
  if (response.succeeded) return { revision };
  if (writes.length > 0) doubt.copies--;
  const found = pairsOf(response, keyspace);
  if (doubt.copies === 0 || steps.some((step, at) => wasOvertaken(step, found[at])))
    return { revision, found };
  throw new OutcomeUnknownError(names());
}

/** Resolves to true if the keys are certainly as they were read. */
function isUnchanged(
  steps: readonly Step[],
  options: CallOptions,
  { caller, keyspace }: SwapDependencies,
): Promise<boolean> {
  const { compare } = requestOf(steps, keyspace);
  const response = caller.read(caller.transport.kv.txn, { compare }, options);
  return response.then(({ succeeded }) => succeeded).catch(() => false);
}

/** `Txn` would validate and copy the keys and values again, and build results that are never read. */
function requestOf(steps: readonly Step[], keyspace: Keyspace) {
  const compare: DeepPartial<Compare>[] = [];
  const success: DeepPartial<RequestOp>[] = [];
  const failure: DeepPartial<RequestOp>[] = [];
  for (const step of steps) {
    const key = keyspace.key(step.key);
    const targetUnion = {
      $case: "modRevision",
      value: BigInt(step.before?.modRevision ?? 0),
    } as const;
    compare.push({ key, result: CompareResult.EQUAL, target: CompareTarget.MOD, targetUnion });
    if (step.after !== step.before) success.push(writeOf(key, step));
    failure.push(getOf(key));
  }
  return { compare, success, failure };
}

function writeOf(key: Uint8Array, { before, after, lease }: Step): DeepPartial<RequestOp> {
  if (!after) return { request: { $case: "requestDeleteRange", value: { key } } };
  const ignoreLease = lease === undefined && before !== undefined;
  const value = { key, value: after.value, lease: lease ?? 0n, ignoreLease };
  return { request: { $case: "requestPut", value } };
}

function getOf(key: Uint8Array): DeepPartial<RequestOp> {
  return { request: { $case: "requestRange", value: { key } } };
}

function pairsOf({ responses }: TxnResponse, keyspace: Keyspace): Pairs {
  return responses.map((response) => {
    const [kv] = responseBody(response, "responseRange").kvs;
    return kv && keyspace.keyValue(kv);
  });
}

/** Reports whether `now` is the version that directly followed the read, and is not our write. */
function wasOvertaken({ before, after }: Step, now: KeyValue | undefined): boolean {
  if (!before || after === before || now?.createRevision !== before.createRevision) return false;
  const mayBeOurs = after && Buffer.compare(now.value, after.value) === 0;
  return now.version === before.version + 1 && !mayBeOurs;
}

export function namesOf(keys: readonly Uint8Array[]): string {
  return keys.map((key) => JSON.stringify(toText(key))).join(", ");
}
