import { expect, test } from "vitest";
import { EtcdErrors } from "../../../wire/errors.ts";
import {
  DeleteRangeRequest,
  PutRequest,
  RangeRequest,
  RequestOp,
  TxnRequest,
} from "../../../wire/generated/rpc.ts";
import {
  checkTxn,
  checkTxnInSteps,
  hasFarTooManyOperations,
  isReadOnlyTxn,
  isSerializableTxn,
} from "./txn-check.ts";

const put = (key: string) =>
  RequestOp.fromPartial({
    request: { $case: "requestPut", value: PutRequest.fromPartial({ key: Buffer.from(key) }) },
  });
const del = (key: string, end = "") =>
  RequestOp.fromPartial({
    request: {
      $case: "requestDeleteRange",
      value: DeleteRangeRequest.fromPartial({ key: Buffer.from(key), rangeEnd: Buffer.from(end) }),
    },
  });
const range = (key: string, serializable = false) =>
  RequestOp.fromPartial({
    request: {
      $case: "requestRange",
      value: RangeRequest.fromPartial({ key: Buffer.from(key), serializable }),
    },
  });
const nested = (success: RequestOp[], failure: RequestOp[] = []) =>
  RequestOp.fromPartial({
    request: { $case: "requestTxn", value: TxnRequest.fromPartial({ success, failure }) },
  });
const check = (success: RequestOp[], failure: RequestOp[] = []) =>
  checkTxn(TxnRequest.fromPartial({ success, failure }), 128);

test("rejects a key that is written twice by operations that can run together", () => {
  expect(check([put("a"), put("b")])).toBeUndefined();
  expect(check([put("a")], [put("a")])).toBeUndefined();
  expect(check([put("a"), put("a")])).toBe(EtcdErrors.duplicateKey);
  expect(check([put("a"), del("a")])).toBe(EtcdErrors.duplicateKey);
  expect(check([put("b"), del("a", "c")])).toBe(EtcdErrors.duplicateKey);
  expect(check([del("a", "c"), del("b")])).toBeUndefined();
  expect(check([nested([put("a")], [put("a")])])).toBeUndefined();
  expect(check([nested([put("a")]), nested([put("a")])])).toBe(EtcdErrors.duplicateKey);
  expect(check([nested([put("a")]), put("a")])).toBe(EtcdErrors.duplicateKey);
  expect(check([nested([del("a", "c")]), put("b")])).toBe(EtcdErrors.duplicateKey);
});

test("rejects a put and a delete of the same key in any order or nesting", () => {
  for (const deleting of [
    del("b"),
    del("a", "c"),
    del("a", "\0"),
    del("b", "\0"),
    del("\0", "\0"),
  ]) {
    for (const one of [deleting, nested([deleting]), nested([], [nested([deleting])])]) {
      for (const other of [put("b"), nested([put("b")]), nested([], [put("b")])]) {
        expect(check([one, other])).toBe(EtcdErrors.duplicateKey);
        expect(check([], [other, one])).toBe(EtcdErrors.duplicateKey);
        expect(check([nested([one], [other])])).toBeUndefined();
      }
    }
  }
  expect(check([del("b", "\0"), put("a")])).toBeUndefined();
});

test("limits the number of operations, with nested ones counting against the remainder", () => {
  const many = Array.from({ length: 129 }, (_, i) => put(`k${i}`));
  expect(check(many)).toBe(EtcdErrors.tooManyOperations);
  expect(check(many.slice(1))).toBeUndefined();
  expect(check([nested(many.slice(1))])).toBe(EtcdErrors.tooManyOperations);
  expect(check([nested(many.slice(2))])).toBeUndefined();
});

test("detects far too many operations without decoding, including nested ones", () => {
  const isFar = (success: RequestOp[]) => {
    const bytes = TxnRequest.encode({ compare: [], success, failure: success }).finish();
    return hasFarTooManyOperations(bytes, 0, bytes.length, 128);
  };
  const many = Array.from({ length: 400 }, () => range("a"));
  expect([many.slice(0, 128), many, [nested([], many)]].map(isFar)).toEqual([false, true, true]);
});

test("rejects empty keys and empty operations", () => {
  expect(check([put("")])).toBe(EtcdErrors.emptyKey);
  expect(check([RequestOp.fromPartial({})])).toBe(EtcdErrors.keyNotFound);
});

test("recognizes read-only and serializable transactions", () => {
  const reads = TxnRequest.fromPartial({ success: [range("a", true)], failure: [range("b")] });
  expect(isReadOnlyTxn(reads)).toBe(true);
  expect(isSerializableTxn(reads)).toBe(false);
  expect(isReadOnlyTxn(TxnRequest.fromPartial({ success: [put("a")] }))).toBe(false);
});

test("checks thousands of nested puts incrementally", () => {
  const success = Array.from({ length: 60 }, (_, outer) =>
    nested(Array.from({ length: 60 }, (_, inner) => put(`${outer}/${inner}`))),
  );
  expect([...checkTxnInSteps({ compare: [], success, failure: [] }, 128)].length).toBeGreaterThan(
    2,
  );
  expect(check(success)).toBeUndefined();
  expect(check([nested([...success, put("59/59")])])).toBe(EtcdErrors.duplicateKey);
});
