import { expect, test } from "vitest";
import { scaled } from "../../test/support/length.ts";
import { Random } from "../base/random.ts";
import { type FlatCompare, type FlatList, type FlatOperation, FlatTxnView } from "./flat-txn.ts";
import { TxnRequest } from "./generated/rpc.ts";
import { anyTxn } from "./testing/any-txn.ts";

type Operations = NonNullable<Parameters<typeof TxnRequest.fromPartial>[0]["success"]>;

const cases = { get: "requestRange", put: "requestPut", delete: "requestDeleteRange" } as const;
const numberCases = ["version", "createRevision", "modRevision"];
const all = <Item>(list: FlatList<Item>) =>
  Array.from({ length: list.length }, (_, at) => list.at(at));
const hexOf = (success: Operations, failure: Operations) =>
  Buffer.from(TxnRequest.encode(TxnRequest.fromPartial({ success, failure })).finish()).toString(
    "hex",
  );

test("agrees with the generated decoder on every request that it accepts", () => {
  const random = new Random(1);
  const view = new FlatTxnView();
  let flat = 0;
  for (let i = 0; i < scaled(5000); i++) {
    const message = anyTxn(random);
    const source = Buffer.concat([random.bytes(3), message, random.bytes(3)]);
    if (!view.read(source, 3, 3 + message.length)) continue;
    flat++;
    const keyOf = (item: FlatCompare | FlatOperation) =>
      source.subarray(item.keyStart, item.keyEnd);
    const operationOf = (one: FlatOperation) => {
      const value = source.subarray(one.valueStart, one.valueEnd);
      return { request: { $case: cases[one.kind], value: { ...one, key: keyOf(one), value } } };
    };
    const { compare, success, failure } = TxnRequest.decode(message);
    expect([
      hexOf(all(view.success).map(operationOf), all(view.failure).map(operationOf)),
      all(view.compares).map((one) => [keyOf(one), 0, one.target, one.result, one.operand]),
    ]).toEqual([
      hexOf(success, failure),
      compare.map(({ key, rangeEnd, target, result, targetUnion: union }) => {
        const wanted = union?.$case === numberCases[target] ? Number(union?.value) : 0;
        return [key, rangeEnd.length, target, result, wanted];
      }),
    ]);
  }
  expect(flat).toBeGreaterThan(scaled(1500));
});

test.each([
  ["a group", "2b2c"],
  ["a tag that is longer than need be", "92000512030a016b"],
  ["an operation of two kinds", "120a12030a016b1a030a016b"],
  ["a put that reaches over its operation's end", "120412030a016b"],
])("leaves %s to the generated decoder", (_, hex) => {
  const bytes = Buffer.from(hex, "hex");
  expect(new FlatTxnView().read(bytes, 0, bytes.length)).toBe(false);
});
