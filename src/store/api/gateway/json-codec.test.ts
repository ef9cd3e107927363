import fc from "fast-check";
import { expect, test } from "vitest";
import { scaled } from "../../../../test/support/length.ts";
import { runSteps } from "../../../base/async/steps.ts";
import * as rpc from "../../../wire/generated/rpc.ts";
import { JsonError, scanValue } from "./json-scan.ts";
import { messageOfJson } from "./json-to-message.ts";
import { messageTable } from "./message-table.ts";
import { jsonOfMessage } from "./message-to-json.ts";

function toMessage(name: string, json: string | Buffer): Buffer {
  const source = Buffer.from(json as string);
  const end = runSteps(scanValue(source, 0));
  return runSteps(messageOfJson(messageTable(`etcdserverpb.${name}`), source, 0, end));
}

function toJson(name: string, bytes: Uint8Array): unknown {
  return JSON.parse(jsonOfMessage(messageTable(`etcdserverpb.${name}`), bytes, 0, bytes.length));
}

function refusal(name: string, json: string | Buffer): string {
  try {
    toMessage(name, json);
  } catch (error) {
    if (error instanceof JsonError) return error.message;
    throw error;
  }
  return expect.unreachable("it was taken");
}

test("all spellings of a request encode to the same bytes", () => {
  const expected = rpc.PutRequest.encode(
    rpc.PutRequest.fromPartial({ key: Buffer.from("foo"), lease: 2n ** 62n + 1n, prevKv: true }),
  ).finish();
  const lease = "4611686018427387905";
  for (const json of [
    `{"key":"Zm9v","lease":${lease},"prev_kv":true}`,
    `{"key":"Zm9v","lease":"${lease}","prevKv":true}`,
    ` { "key" : "Zm9v" , "value":"","lease":4611686018427387905.0, "prev_kv":true, "x":[{}] } `,
    `{"value":null,"key":"Zm9v","ignore_value":false,"lease":"46116860184273879050e-1","prev_kv":true}`,
  ]) {
    expect(toMessage("PutRequest", json)).toEqual(Buffer.from(expected));
  }
});

test("omits default values except in a oneof", () => {
  const json = '{"compare":[{"key":"YQ==","version":0,"target":"VERSION"}]}';
  const message = rpc.TxnRequest.decode(toMessage("TxnRequest", json));
  expect(message.compare[0]?.targetUnion).toEqual({ $case: "version", value: 0n });
  const bytes = rpc.TxnRequest.encode(message).finish();
  expect(toJson("TxnRequest", bytes)).toEqual({ compare: [{ key: "YQ==", version: "0" }] });
});

test("accepts enums by name or number and ignores unknown names", () => {
  const json = '{"create_request":{"key":"YQ==","filters":["NODELETE",0,"WHAT"]}}';
  const { requestUnion } = rpc.WatchRequest.decode(toMessage("WatchRequest", json));
  expect(requestUnion).toMatchObject({ value: { filters: [1, 0] } });
  const bytes = rpc.WatchRequest.encode({ requestUnion }).finish();
  expect(toJson("WatchRequest", bytes)).toEqual({
    create_request: { key: "YQ==", filters: ["NODELETE", "NOPUT"] },
  });
});

test("errors use Go's texts", () => {
  expect(refusal("PutRequest", '{"key":5}')).toBe(
    "proto: (line 1:8): invalid value for bytes field key: 5",
  );
  expect(refusal("PutRequest", '{"key":"a","key":"b"}')).toContain("invalid value for bytes");
  expect(refusal("PutRequest", '{"key":"YQ==","key":"YQ=="}')).toBe(
    'proto: (line 1:15): duplicate field "key"',
  );
  expect(refusal("PutRequest", "[]")).toBe("proto: syntax error (line 1:1): unexpected token [");
  expect(refusal("PutRequest", '{"key"')).toBe("unexpected EOF");
  expect(refusal("PutRequest", Buffer.from([0x7b, 0x22, 0xff, 0x22, 0x3a, 0x31, 0x7d]))).toContain(
    "invalid UTF-8",
  );
  expect(refusal("UserAddRequest".replace("User", "AuthUser"), '{"name":"\\ud800"}')).toContain(
    "invalid escape code",
  );
  const deepTxn = `${'{"success":[{"request_txn":'.repeat(3000)}{}${"}]}".repeat(3000)}`;
  expect(refusal("TxnRequest", deepTxn)).toContain("recursion depth");
});

test("a message survives a round trip through JSON", () => {
  const int64 = fc.bigInt({ min: -(2n ** 63n), max: 2n ** 63n - 1n });
  const bytes = fc.uint8Array({ maxLength: 200 });
  const put = fc.record({ key: bytes, value: bytes, lease: int64, prevKv: fc.boolean() });
  fc.assert(
    fc.property(fc.array(put, { maxLength: 5 }), (puts) => {
      const success = puts.map((value) => ({
        request: { $case: "requestPut" as const, value: rpc.PutRequest.fromPartial(value) },
      }));
      const first = rpc.TxnRequest.encode(rpc.TxnRequest.fromPartial({ success })).finish();
      const json = JSON.stringify(toJson("TxnRequest", first));
      expect(toMessage("TxnRequest", json)).toEqual(Buffer.from(first));
    }),
    { numRuns: scaled(200), seed: 5 },
  );
});

test("arbitrary input throws nothing but JsonError", () => {
  const alphabet = [...'{}[]",:\\0123456789eE+-.truefalsn \n\u0000\u00ff'].concat([
    '"key"',
    '"success"',
    '"request_put"',
    '"lease"',
    '"filters"',
    "\\u",
    "\\ud800",
    "null",
    "Zm9v",
  ]);
  const text = fc.array(fc.constantFrom(...alphabet), { maxLength: 40 }).map((all) => all.join(""));
  const body = fc.oneof(
    text.map((all) => Buffer.from(all)),
    fc.uint8Array({ maxLength: 60 }),
  );
  const names = ["TxnRequest", "PutRequest", "WatchRequest", "MemberAddRequest", "AlarmRequest"];
  fc.assert(
    fc.property(body, fc.constantFrom(...names), (source, name) => {
      try {
        const bytes = toMessage(name, Buffer.from(source));
        expect(() => toJson(name, bytes)).not.toThrow();
      } catch (error) {
        if (!(error instanceof JsonError)) throw error;
      }
    }),
    { numRuns: scaled(5000), seed: 7 },
  );
});

test("finds the end of any valid JSON value", () => {
  fc.assert(
    fc.property(fc.json({ maxDepth: 5 }), fc.string({ maxLength: 3 }), (json, more) => {
      const source = Buffer.from(`${json}\n${more}`);
      expect(source.toString("utf8", 0, runSteps(scanValue(source, 0)))).toBe(json);
    }),
    { numRuns: scaled(500), seed: 9 },
  );
});
