import { expect, test } from "vitest";
import { viewOfValue } from "../../value-view.ts";
import { detectSyntax, syntaxWarning, uploadWarning } from "./syntax.ts";

test.each([
  ["a.JSON", "", "json"],
  ["a.yml", "{}", "yaml"],
  ["a", '\ufeff{"a": ', "json"],
  ["a", "[1, 2]", "json"],
  ["a", "# comment\r\n\r\nserver:\r\n  port: 1", "yaml"],
  ["a", "---\n- 1", "yaml"],
  ["a", "[section]\nname=1", "text"],
  ["a", "http://host:80", "text"],
  ["a", "hello", "text"],
])("detects the syntax of %s with %j", (key, text, syntax) => {
  expect(detectSyntax(key, text)).toBe(syntax);
});

test.each([
  ["json", '{\n"a": 1,\n}', /not valid JSON \(line 3\)/],
  ["yaml", "a: 1\nb: [1,\n", /not valid YAML/],
  ["yaml", "a: 1\n---\nb:\n\tc: 1", /line 4/],
  ["yaml", "a:\n  b: 1\n  b: 2", /line 3.*"b" is repeated/],
  ["yaml", "a: *other", /has no anchor/],
] as const)("warns about the %s document %j", async (syntax, text, warning) => {
  expect(await syntaxWarning(text, syntax)).toMatch(warning);
});

test.each([
  ["json", '\ufeff{"a": 1}\r\n'],
  ["yaml", ""],
  ["yaml", "a: &x {b: 1}\nc:\n  <<: *x\n  d: !Ref e\n---\na: 2\n"],
] as const)("accepts the %s document %j", async (syntax, text) => {
  expect(await syntaxWarning(text, syntax)).toBeUndefined();
});

test("warns about an uploaded document that is broken, empty or in another encoding", async () => {
  /** Each character of `bytes` is one byte of the file. */
  const view = (bytes: string) =>
    viewOfValue(
      Uint8Array.from(bytes, (byte) => byte.charCodeAt(0)),
      () => "",
    );
  const json = view('{"a": 1}');
  expect(await uploadWarning("a.json", view("\xff\xfe{\0}\0"))).toMatch(/not UTF-8/);
  expect(await uploadWarning("a.yaml", view("a: größe"))).toMatch(/not UTF-8/);
  expect(await uploadWarning("a", view("{\0}\0"), json)).toMatch(/not UTF-8/);
  expect(await uploadWarning("a", view('"a": 1}'), json)).toMatch(/not valid JSON/);
  expect(await uploadWarning("a.json", view(""))).toMatch(/not valid JSON/);
  expect(await uploadWarning("a", json, json)).toBeUndefined();
  expect(await uploadWarning("logo.png", view("\x89PNG"))).toBeUndefined();
});
