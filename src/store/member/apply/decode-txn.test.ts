import { expect, test } from "vitest";
import { runSteps } from "../../../base/async/steps.ts";
import { RequestOp, TxnRequest } from "../../../wire/generated/rpc.ts";
import { decodeTxn } from "./decode-txn.ts";

const puts = (length: number) =>
  Array.from({ length }, (_, i) =>
    RequestOp.fromPartial({
      request: { $case: "requestPut", value: { key: Buffer.from(`some/key/${i}`) } },
    }),
  );
const nest = (success: RequestOp[], failure: RequestOp[] = []): RequestOp => ({
  request: { $case: "requestTxn", value: { compare: [], success, failure } },
});
const deep = (depth: number): RequestOp[] => (depth === 0 ? puts(5000) : [nest(deep(depth - 1))]);
const encode = (success: RequestOp[]) =>
  Buffer.from(TxnRequest.encode({ compare: [], success, failure: puts(1) }).finish());
const stepsOf = (message: Buffer) => decodeTxn(message, 0, message.length);

test.each([
  ["many short ones", Array.from({ length: 100 }, () => nest(puts(50)))],
  ["long ones in both branches", [...puts(2), nest(puts(2500), [nest(puts(2500)), ...puts(3)])]],
  ["a long one far down", deep(140)],
])("nested transactions are decoded in steps: %s", (_, operations) => {
  const message = encode(operations);
  expect([...stepsOf(message)].length).toBeGreaterThan(8);
  expect(message.equals(TxnRequest.encode(runSteps(stepsOf(message))).finish())).toBe(true);
});

test("rejects in steps the same requests that the decoder rejects in one piece", () => {
  expect(() => runSteps(stepsOf(encode(deep(160))))).toThrow("recursion limit");
  expect(() => runSteps(stepsOf(encode(deep(2)).subarray(0, -100)))).toThrow("malformed");
});
