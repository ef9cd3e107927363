import fc from "fast-check";
import { expect, test } from "vitest";
import { z } from "zod";
import { readMessage, writeMessage } from "../broker/typed-messages.ts";
import { defineTopic } from "../contract/contract.ts";
import { decodeRecord, encodeRecord } from "../registry/record-json.ts";
import { MemoryStore } from "../store/memory-store.ts";
import { decodeMessage, encodeMessage } from "../topics/topics.ts";
import { textCodec } from "./codec.ts";

const text = fc
  .tuple(fc.constantFrom("", "\uFEFF", "\n", '"'), fc.string({ unit: "binary" }))
  .map((parts) => parts.join(""));
const texts = fc.dictionary(text, text, { noNullPrototype: true });

test("typed values survive as messages", async () => {
  const schema = z.object({
    text: z.string(),
    number: z.number(),
    date: z.date(),
    id: z.bigint(),
    bytes: z.instanceof(Uint8Array),
  });
  const values = fc.record({
    text: fc.oneof(text, fc.constant("\uD800")),
    // JSON.stringify writes -0 as 0.
    number: fc.double({ noNaN: true, noDefaultInfinity: true }).map((number) => number + 0),
    date: fc.date({ noInvalidDate: true }),
    id: fc.bigInt(),
    bytes: fc.uint8Array().map((bytes) => Buffer.from(bytes)),
  });
  await fc.assert(
    fc.asyncProperty(values, async (value) => {
      expect(await readMessage(defineTopic("t", schema), writeMessage(value, {}))).toEqual(value);
    }),
  );
});

test("text survives as text/plain, or is rejected", () => {
  fc.assert(fc.property(text, (value) => textCodec.decode(textCodec.encode(value)) === value));
  expect(() => textCodec.encode("\uD800")).toThrow("unpaired surrogate");
});

test("stored events keep their headers and body", () => {
  fc.assert(
    fc.property(texts, fc.uint8Array(), (headers, body) => {
      expect(decodeMessage(encodeMessage({ headers, body }))).toEqual({ headers, body });
    }),
  );
});

test("registry records keep their metadata", () => {
  fc.assert(
    fc.property(text, texts, (version, metadata) => {
      const nodes = [{ id: "1", address: "host:1", metadata }] as const;
      const record = { name: "shop", version, metadata, endpoints: [], nodes };
      expect(decodeRecord(Buffer.from(encodeRecord(record)))).toEqual(record);
    }),
  );
});

test("store records keep their text", async () => {
  await using store = new MemoryStore();
  await fc.assert(
    fc.asyncProperty(text, async (value) => {
      await store.write("key", value);
      expect((await store.read("key"))?.text).toBe(value);
    }),
  );
});
