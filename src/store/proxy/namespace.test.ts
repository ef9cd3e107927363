import { expect, test } from "vitest";
import { RangeResponse, TxnRequest } from "../../wire/generated/rpc.ts";
import { Namespace } from "./namespace.ts";

const bytes = (text: string) => Buffer.from(text, "latin1");
const text = (value: Uint8Array) => Buffer.from(value).toString("latin1");

test("ranges stay within the prefix", () => {
  const space = new Namespace("app/");
  const cases: readonly (readonly [string, string, string, string])[] = [
    ["k", "", "app/k", ""],
    ["k", "z", "app/k", "app/z"],
    ["\0", "\0", "app/\0", "app0"],
    ["", "", "app/", ""],
  ];
  for (const [key, end, wantedKey, wantedEnd] of cases) {
    const { key: k, rangeEnd } = space.keys({ key: bytes(key), rangeEnd: bytes(end) });
    expect([text(k), text(rangeEnd)]).toEqual([wantedKey, wantedEnd]);
  }
  const last = new Namespace("\u{10ffff}").keys({ key: bytes("a"), rangeEnd: bytes("\0") });
  expect(Buffer.compare(last.rangeEnd, last.key)).toBe(1);
});

test("rewrites nested transactions and strips the prefix from responses", () => {
  const space = new Namespace("p/");
  const put = { request: { $case: "requestPut" as const, value: { key: bytes("a") } } };
  const inner = { compare: [{ key: bytes("c") }], success: [put], failure: [] };
  const request = TxnRequest.fromPartial({
    compare: [],
    success: [{ request: { $case: "requestTxn", value: inner } }],
    failure: [put],
  });
  const txn = Buffer.from(TxnRequest.encode(space.txn(request)).finish()).toString("latin1");
  expect(txn).toContain("p/a");
  expect(txn).toContain("p/c");
  const reply = RangeResponse.fromPartial({ kvs: [{ key: bytes("p/k") }] });
  expect(space.rangeReply(reply).kvs.map(({ key }) => text(key))).toEqual(["k"]);
});
