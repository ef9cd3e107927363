import fc from "fast-check";
import { expect, test } from "vitest";
import type { ValueView } from "../../api.ts";
import { fromEditedText, toEditableText } from "./edited-text.ts";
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
  ];
  for (const text of texts) {
    // A textarea normalizes CRLF to LF.
    const shown = toEditableText(viewOf(text)).replaceAll("\r\n", "\n");
    expect(fromEditedText(shown, viewOf(text))).toBe(text);
  }
});

test("indents JSON as JSON.stringify does", () => {
  fc.assert(
    fc.property(fc.json(), (json) => {
      expect(indentJson(json)).toBe(JSON.stringify(JSON.parse(json), null, 2));
    }),
  );
});
