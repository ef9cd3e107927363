import fc from "fast-check";
import { expect, test } from "vitest";
import type { ValueView } from "../../api.ts";
import { fromEditedText, fromHex, toEditableText } from "./edited-text.ts";
import { indentJson } from "./json-layout.ts";

const viewOf = (text: string): ValueView => ({ bytes: text.length, truncated: false, text });

test("saves an unedited value byte for byte", () => {
  const texts = [
    '{"id":12345678901234567890,"price":1.50,"big":1e400,"a":1,"a":2}',
    '{"a":[{},[],"x, {y: \\"z\\"}"]}\n',
    '{\n  "a": 1\n}\n',
    '{\r\n  "a": 1\r\n}\r\n',
    "one\r\ntwo\r\n",
    "one\n\n",
    '\ufeff{"a":1}\r\n',
    "one\rtwo\r\nthree\n",
  ];
  for (const text of texts) {
    // The editor normalizes CRLF to LF.
    const shown = toEditableText(viewOf(text)).replaceAll("\r\n", "\n");
    expect(fromEditedText(shown, viewOf(text))).toBe(text);
  }
});

/** Replaces the first `old` in the editor's text, and returns the text that would be saved. */
function edit(stored: string, old: string, insert: string): string {
  const text = toEditableText(viewOf(stored));
  const from = text.indexOf(old);
  const edits = [{ from, to: from + old.length, insert }];
  return fromEditedText(text.replace(old, insert), viewOf(stored), edits);
}

test.each([
  ["\ufeffa: 1\r\nb: 2\r\n", "1", "7\nc: 3", "\ufeffa: 7\r\nc: 3\r\nb: 2\r\n"],
  ["a\r\nb\nc\rd\ne", "d", "x\ny", "a\r\nb\nc\rx\ny\ne"],
  ["a\r\nb\r\nc", "\nb", "", "a\r\nc"],
  ['{\n\t"a": 1,   "b": 2\n}\n\n', "1", "7", '{\n\t"a": 7,   "b": 2\n}\n\n'],
  ['{"a": 1, "b": 2}', "1", "7", '{"a": 7, "b": 2}'],
  ['\ufeff{"a":1,"b":1.50}\r\n', "1", "7", '\ufeff{"a":7,"b":1.50}\r\n'],
])("changes only the edited bytes of %j", (stored, old, insert, saved) => {
  expect(edit(stored, old, insert)).toBe(saved);
});

test("keeps any mix of line endings around several edits", () => {
  const endings = fc.array(fc.constantFrom("\n", "\r\n", "\r"), { minLength: 1 });
  fc.assert(
    fc.property(endings, (ends) => {
      const stored = ends.map((end) => `x${end}`).join("");
      const edits = ends.map((_, line) => ({ from: 2 * line, to: 2 * line + 1, insert: "yz" }));
      const saved = fromEditedText("yz\n".repeat(ends.length), viewOf(stored), edits);
      expect(saved).toBe(stored.replaceAll("x", "yz"));
    }),
  );
});

test("edits binary values as hexadecimal", () => {
  const text = toEditableText({ bytes: 3, truncated: false, base64: "AAr/" });
  expect(text).toBe("00 0a ff");
  expect(fromHex(text)).toEqual(Uint8Array.of(0, 10, 255));
  expect([fromHex("0"), fromHex("0g")]).toEqual([undefined, undefined]);
});

test("indents deeply nested JSON in linear space", () => {
  const json = "[".repeat(30_000) + "]".repeat(30_000);
  expect(toEditableText(viewOf(json)).length).toBeLessThan(100 * json.length);
});

test("indents JSON as JSON.stringify does", () => {
  fc.assert(
    fc.property(fc.json({ maxDepth: 20 }), (json) => {
      expect(indentJson(json)).toBe(JSON.stringify(JSON.parse(json), null, 2));
    }),
  );
});
