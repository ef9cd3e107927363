import { expect, test } from "vitest";
import { Random } from "../base/random.ts";
import { type ResponseOp, TxnResponse } from "./generated/rpc.ts";
import { withFastDecoders } from "./kv-responses.ts";

const { txn } = withFastDecoders().methods;

function anyResponse(random: Random): TxnResponse {
  const some = <Item>(make: () => Item) => Array.from({ length: random.below(3) }, make);
  const maybe = <Item>(make: () => Item) => (random.chance(0.8) ? make() : undefined);
  const number = () => random.pick([0, 1, 300, 2 ** 31, 2 ** 32, Number.MAX_SAFE_INTEGER]);
  const id = () => random.pick([0n, 1n, 2n ** 32n, 2n ** 32n + 1n, 2n ** 64n - 1n]);
  const header = () =>
    maybe(() => ({ clusterId: id(), memberId: id(), revision: number(), raftTerm: number() }));
  const pair = () => ({
    key: random.bytes(random.below(3)),
    value: random.bytes(random.pick([0, 1, 200])),
    createRevision: number(),
    modRevision: number(),
    version: number(),
    lease: BigInt.asIntN(64, id()),
  });
  const operation = random.pick<() => ResponseOp["response"]>([
    () => ({
      $case: "responseRange",
      value: { header: header(), kvs: some(pair), more: random.chance(0.5), count: number() },
    }),
    () => ({ $case: "responsePut", value: { header: header(), prevKv: maybe(pair) } }),
    () => ({
      $case: "responseDeleteRange",
      value: { header: header(), deleted: number(), prevKvs: some(pair) },
    }),
    () => ({ $case: "responseTxn", value: anyResponse(random) }),
    () => undefined,
  ]);
  return {
    header: header(),
    succeeded: random.chance(0.5),
    responses: some(() => ({ response: operation() })),
  };
}

test("agrees with the generated decoder, and skips unknown fields", () => {
  const random = new Random(1);
  const unknownFields = Buffer.from("78017a0100", "hex");
  for (let i = 0; i < 500; i++) {
    const bytes = Buffer.concat([TxnResponse.encode(anyResponse(random)).finish(), unknownFields]);
    expect(txn.responseType.decode(bytes)).toStrictEqual(TxnResponse.decode(bytes));
  }
});

test("throws for a field that is longer than its message", () => {
  expect(() => txn.responseType.decode(Buffer.from("1a040a051200", "hex"))).toThrow("malformed");
});
