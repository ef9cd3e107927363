import fc from "fast-check";
import { expect, test } from "vitest";
import { parseJson, toBytes, toText } from "./bytes.ts";
import { decodeEndpoint, encodeEndpoint } from "./naming/endpoint-record.ts";

const text = fc
  .tuple(fc.constantFrom("", "\uFEFF", "\0", "\uFFFD"), fc.string({ unit: "binary" }))
  .map((parts) => parts.join(""));

test("text survives the conversion to bytes and back", () => {
  fc.assert(fc.property(text, (value) => toText(toBytes(value)) === value));
});

test("text that UTF-8 cannot represent is rejected", () => {
  const surrogate = fc
    .integer({ min: 0xd800, max: 0xdfff })
    .map((code) => String.fromCharCode(code));
  fc.assert(
    fc.property(text, surrogate, text, (...parts) => {
      expect(() => toBytes(parts.join(""))).toThrow("unpaired surrogate");
    }),
  );
});

test("JSON survives with and without a byte order mark", () => {
  fc.assert(
    fc.property(fc.json({ stringUnit: "binary" }), fc.constantFrom("", "\uFEFF"), (json, mark) => {
      expect(parseJson(toBytes(mark + json))).toEqual(JSON.parse(json));
    }),
  );
});

test("JSON that is not UTF-8 is rejected instead of being altered", () => {
  expect(() => parseJson(Buffer.from('"café"', "latin1"))).toThrow("not UTF-8");
});

test("the metadata of an endpoint survives, or is rejected", () => {
  fc.assert(
    fc.property(fc.json({ stringUnit: "binary" }), (json) => {
      const endpoint = { address: "host:1", metadata: [JSON.parse(json)] };
      expect(decodeEndpoint(toBytes(encodeEndpoint(endpoint)))).toEqual(endpoint);
    }),
  );
  expect(() => encodeEndpoint({ address: "host:1", metadata: new Map([[1, 2]]) })).toThrow("Map");
});
