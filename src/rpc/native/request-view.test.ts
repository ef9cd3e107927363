import fc from "fast-check";
import { expect, test } from "vitest";
import { scaled } from "../../../test/support/length.ts";
import { StatusError } from "../../base/status.ts";
import { SetRequest } from "../../wire/generated/portal.ts";
import { PutRequest } from "../../wire/generated/rpc.ts";
import { RequestView } from "./request-view.ts";

const view = new RequestView();
const bytes = fc.uint8Array({ maxLength: 200 });

function read(message: Buffer): RequestView {
  // Surround the message with other bytes to exercise the offsets.
  const source = Buffer.concat([Buffer.from("xx"), message, Buffer.from("yyy")]);
  return view.read(source, 2, source.length - 3);
}

function shown({ source, start, end, keyStart, keyEnd, valueStart, valueEnd }: RequestView) {
  return {
    request: PutRequest.decode(Uint8Array.from(source.subarray(start, end))),
    key: source.toString("hex", keyStart, keyEnd),
    value: source.toString("hex", valueStart, valueEnd),
  };
}

test("locates the key, value, id and remaining request for any field order", () => {
  const id = fc.bigInt({ min: 0n, max: 2n ** 64n - 1n });
  const lease = fc.constantFrom(0n, 5n);
  fc.assert(
    fc.property(bytes, bytes, id, lease, fc.boolean(), (key, value, requestId, lease, isTurned) => {
      const request = { key, value, lease, prevKv: false, ignoreValue: false, ignoreLease: false };
      const withoutId = Buffer.from(SetRequest.encode({ ...request, requestId: 0n }).finish());
      const idAlone = Buffer.from(
        SetRequest.encode(SetRequest.fromPartial({ requestId })).finish(),
      );
      const parts = isTurned ? [idAlone, withoutId] : [withoutId, idAlone];
      const found = read(Buffer.concat(parts));
      expect(shown(found)).toEqual({
        request: PutRequest.fromPartial(request),
        key: Buffer.from(key).toString("hex"),
        value: Buffer.from(value).toString("hex"),
      });
      expect(found.source.toString("hex", found.end, found.idEnd)).toBe(idAlone.toString("hex"));
    }),
  );
});

test("parses arbitrary bytes like the generated decoder, or rejects them", () => {
  const noise = fc.oneof(
    fc.uint8Array({ maxLength: 40 }),
    fc
      .array(fc.constantFrom(0x0a, 0x12, 0x78, 0, 1, 2, 0x80, 0xff), { maxLength: 14 })
      .map((list) => Uint8Array.from(list)),
  );
  fc.assert(
    fc.property(noise, (message) => {
      let decoded: SetRequest | undefined;
      try {
        decoded = SetRequest.decode(message);
      } catch {}
      try {
        const { key, value } = shown(read(Buffer.from(message)));
        if (decoded === undefined) return;
        expect([key, value]).toEqual([
          Buffer.from(decoded.key).toString("hex"),
          Buffer.from(decoded.value).toString("hex"),
        ]);
      } catch (error) {
        if (decoded !== undefined) expect(error).toBeInstanceOf(StatusError);
      }
    }),
    { numRuns: scaled(2000) },
  );
});
