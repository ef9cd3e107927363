// Generates encoded transactions on a few keys for property tests. Most are flat. Some have an
// option, a range or a nested transaction, and some have corrupted or extra bytes.

import type { Random } from "../../base/random.ts";
import { Compare, RequestOp, TxnRequest } from "../generated/rpc.ts";

const numberCases = ["version", "createRevision", "modRevision"] as const;

/** Returns a random encoded transaction. Its puts may refer to leases 1 and 2. */
export function anyTxn(random: Random): Buffer {
  const some = <Item>(make: (random: Random) => Item) =>
    Array.from({ length: random.below(4) }, () => make(random));
  const request = {
    compare: some(anyCompare).slice(1),
    success: some(anyOperation),
    failure: some(anyOperation),
  };
  const bytes = Buffer.from(TxnRequest.encode(request).finish());
  if (random.chance(0.7)) return bytes;
  if (random.chance(0.2)) return Buffer.concat([bytes, random.bytes(random.between(1, 3))]);
  bytes[random.below(bytes.length + 1)] = random.below(random.pick([8, 64, 256]));
  return bytes;
}

function anyKey(random: Random): Buffer {
  return Buffer.from(random.chance(0.02) ? "" : `k${random.below(8)}`);
}

function anyCompare(random: Random): Compare {
  const target = random.chance(0.9) ? random.below(3) : random.between(3, 5);
  const $case = (random.chance(0.9) && numberCases[target]) || random.pick(numberCases);
  const value = random.pick([0n, 1n, 2n, BigInt(random.below(40)), -1n, 2n ** 63n - 1n]);
  return Compare.fromPartial({
    key: anyKey(random),
    target: target as Compare["target"],
    result: random.below(5) as Compare["result"],
    ...(random.chance(0.9) && { targetUnion: { $case, value } }),
    ...(random.chance(0.03) && { rangeEnd: anyKey(random) }),
  });
}

function anyOperation(random: Random): RequestOp {
  const key = anyKey(random);
  const isOdd = random.chance(0.05);
  if (random.chance(0.6)) {
    const value = { key, value: random.bytes(random.below(4)), lease: random.pick([0n, 0n, 1n]) };
    const odd = random.pick([{ prevKv: true }, { ignoreValue: true }, { lease: 2n }]);
    const options = isOdd ? odd : { ignoreLease: random.chance(0.1) };
    const request = { $case: "requestPut", value: { ...value, ...options } } as const;
    return RequestOp.fromPartial({ request });
  }
  if (random.chance(0.05))
    return RequestOp.fromPartial({ request: { $case: "requestTxn", value: {} } });
  const $case = random.pick(["requestRange", "requestDeleteRange", "requestDeleteRange"] as const);
  const value = { key, ...(isOdd && { rangeEnd: anyKey(random) }) };
  return RequestOp.fromPartial({ request: { $case, value } });
}
