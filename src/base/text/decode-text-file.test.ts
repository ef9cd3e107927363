import { expect, test } from "vitest";
import { decodeTextFile, parseTextFile } from "./decode-text-file.ts";

const text = "dir: données\nname: 北京 😀\n";
const utf32 = (of: string) =>
  Buffer.from(Uint32Array.from([...of], (one) => one.codePointAt(0) as number).buffer);

test.each<[string, (of: string) => Buffer]>([
  ["UTF-8", (of) => Buffer.from(of)],
  ["UTF-16LE", (of) => Buffer.from(of, "utf16le")],
  ["UTF-16BE", (of) => Buffer.from(of, "utf16le").swap16()],
  ["UTF-32LE", utf32],
  ["UTF-32BE", (of) => utf32(of).swap32()],
])("%s decodes to the same text with any byte-order mark and line ending", (_, encode) => {
  for (const mark of ["", "\uFEFF"]) {
    expect(decodeTextFile(encode(mark), "f")).toBe("");
    for (const end of ["\n", "\r\n", "\r", "\r\r\n"]) {
      const bytes = encode(mark + text.replaceAll("\n", end));
      expect(decodeTextFile(bytes, "f")).toBe(text);
      expect(decodeTextFile(Buffer.concat([bytes, bytes]), "f")).toBe(text + text);
    }
  }
});

test("tolerates a legacy code page in comments, and elsewhere rejects it with the line number", () => {
  const parse = (of: string) => ({ lines: of.split("\n").filter((one) => !one.startsWith("#")) });
  const read = (of: string) => parseTextFile(Buffer.from(of, "latin1"), "a.yml", parse);
  expect(read("# für\na")).toEqual({ lines: ["a"] });
  expect(() => read("# für\r\na\r\ndonnées")).toThrow(/a\.yml: line 3 is not UTF-8/);
  expect(() => read("# für ü\n\n# é\nà")).toThrow(/a\.yml: line 4 is not UTF-8/);
  expect(() => decodeTextFile(Buffer.from("# für", "latin1"), "f")).toThrow(/line 1/);
  expect(decodeTextFile(Buffer.from("\uFFFD1"), "f")).toBe("\uFFFD1");
});

test("rejects UTF-16 that is truncated or appended to UTF-8", () => {
  const wide = Buffer.from(text, "utf16le");
  expect(() => decodeTextFile(wide.subarray(0, 9), "f")).toThrow(/UTF-16, but is cut off/);
  const mixed = Buffer.concat([Buffer.from(text), wide]);
  expect(() => decodeTextFile(mixed, "f")).toThrow(/line 3 has zero bytes/);
});
