import { expect, test } from "vitest";
import { scaled } from "../../../../test/support/length.ts";
import { Random } from "../../../base/random.ts";
import { TxnRequest } from "../../../wire/generated/rpc.ts";
import { anyTxn } from "../../../wire/testing/any-txn.ts";
import { FlatTxnCheck } from "./flat-txn-check.ts";
import { checkTxn, isReadOnlyTxn } from "./txn-check.ts";

test.each([2, 128])("accepts only valid transactions that write (limit %d)", (limit) => {
  const random = new Random(limit);
  const check = new FlatTxnCheck(limit);
  let passed = 0;
  for (let i = 0; i < scaled(20_000); i++) {
    const bytes = anyTxn(random);
    if (!check.isValidWrite(bytes, 0, bytes.length)) continue;
    passed++;
    const request = TxnRequest.decode(bytes);
    const verdict = checkTxn(request, limit) ?? isReadOnlyTxn(request);
    if (verdict !== false) expect(verdict, bytes.toString("hex")).toBe(false);
  }
  expect(passed).toBeGreaterThan(scaled(2000));
});

test("accepts 128 puts and leaves more puts or duplicate keys to the full check", () => {
  const passes = (keys: number[]) => {
    const success = keys.map((key) => ({
      request: { $case: "requestPut", value: { key: Buffer.from(`key/${key}`) } } as const,
    }));
    const bytes = TxnRequest.encode(TxnRequest.fromPartial({ success })).finish();
    return new FlatTxnCheck(1000).isValidWrite(bytes, 0, bytes.length);
  };
  const keys = [...Array(128).keys()];
  expect([keys, [...keys, 128], keys.with(127, 0)].map(passes)).toEqual([true, false, false]);
});
