import { expect, test } from "vitest";
import { ImportError } from "./key-file.ts";
import { parseImportFile, type SettingsFormat } from "./settings-file.ts";

function keysOf(name: string, text: string | Buffer, format?: SettingsFormat) {
  const { entries } = parseImportFile(Buffer.from(text), name, format);
  return Object.fromEntries(entries.map(({ key, value }) => [key, value]));
}

test.each(["01234", "1.10", "1e3", "0x1F", "12345678901234567890", "no", "True", "null", "~", ""])(
  "keeps the written text of %j",
  (a) => {
    expect(keysOf("a.yml", `a: ${a}`)).toEqual({ a });
    expect(keysOf(".env.local", `a=${a}`)).toEqual({ a });
  },
);

test.each([
  ["A.JSON", '{\n\t"a":{"b":1.10,"<<":"\\u0041\\/"}\n}', { "a/b": "1.10", "a/<<": "A/" }],
  ["a.json", '{"a": [1.10, "2", {"b": null}], "c": {}}', { a: '[1.10,"2",{"b":null}]', c: "{}" }],
  ["a.json", '{"header": {"title": "Shop"}}', { "header/title": "Shop" }],
  ["a.yaml", "007: [007, True, b: 1]\nc: |\n  d\n", { "007": '["007",true,{"b":1}]', c: "d\n" }],
  [
    "a.yaml",
    "a: &a {x: 1, y: 2}\nx: 3\n<<: [*a, {y: 4}]",
    { "a/x": "1", "a/y": "2", x: "3", y: "2" },
  ],
  ["a.yaml", "---\na: 1\n---\n# end\n", { a: "1" }],
  ["a.env", 'A={"kvs":[]}\nB=1\nB=2', { A: '{"kvs":[]}', B: "2" }],
  ["a.env", Buffer.from("# café\nA=1", "latin1"), { A: "1" }],
  ["a.yaml", Buffer.from("\uFEFFa: é\r\n", "utf16le"), { a: "\xc3\xa9" }],
])("reads file %#, %s", (name, text, keys) => {
  expect(keysOf(name, text)).toEqual(keys);
});

test("warns of the nulls that become text", () => {
  const text = 'a: null\nb: "null"\nc:\nd: [null]\ne: ~\n';
  expect(parseImportFile(Buffer.from(text), "a.yaml").warnings).toEqual([
    expect.stringContaining("a.yaml: lines 1, 5: null is stored as its written text"),
  ]);
});

test("an export is never read as settings, unless a format is given", () => {
  const text = '{"format": "portal-keys", "version": 1, "keys": [{"key": "a", "value": "1"}]}';
  for (const name of ["a.json", "a.yaml", "a.env"]) {
    expect(keysOf(name, text)).toEqual({ a: "1" });
    for (const empty of ["[]", '{"header":{"revision":4}}'])
      expect(keysOf(name, empty)).toEqual({});
    for (const word of ["format", "version", "value"])
      expect(() => keysOf(name, text.replace(word, "x"))).toThrow("export the keys again");
    for (let length = 0; length < text.length; length++)
      expect(() => keysOf(name, text.slice(0, length))).toThrow(ImportError);
  }
  expect(keysOf("a", text, "json").format).toBe("portal-keys");
});

const doubling = Array.from({ length: 20 }, (_, at) => `a${at}: &${at + 1} {b: *${at}, c: *${at}}`);
test.each([
  ["standard input", '{"error": "denied"}', "--format json, yaml or env"],
  ["a.json", '{\n// note\n"a": 1}', "line 2 is not valid: JSON does not allow comments"],
  ["a.json", '{"a": /* note */ 1}', "JSON does not allow comments"],
  ["a.json", "[1]", "it is a list"],
  ["a.json", '{"": 1}', "empty name"],
  ["a.json", '{"a": "\\ud800"}', "unpaired surrogate"],
  ["a.yaml", "a: {b: 1}\na: {c: 1}", "line 2 repeats a name from line 1"],
  ["a.yaml", "a: {b: 1}\na/b: 2", "occurs twice, on lines 1 and 2"],
  ["a.yaml", "a: 1\n---\na: 2", "line 2 starts a second document"],
  ["a.yaml", "a: !hunter2", "unsupported tag"],
  ["a.yaml", "a: *hunter2", "unknown alias"],
  ["a.yaml", "a: |hunter2", "line 1 is not valid YAML"],
  ["a.yaml", "a: {{ b }}", "not text"],
  ["a.yaml", "a: &a {<<: *a}", "contains itself"],
  ["a.yaml", `a: &0 ${"x".repeat(50_000)}\n${doubling.join("\n")}`, "more than 32 MiB"],
  ["a.yaml", "a: 1\n---\n---\na: 2", "line 3 starts a second document"],
  ["a.yaml", "", "no settings"],
  ["a.json", "", "it is empty"],
  ["a.env", "# nothing", "no settings"],
  ["a.env", Buffer.from("A=café", "latin1"), "line 1 is not UTF-8"],
  ["a.env", "#".repeat(2 ** 20 + 1), "at most 1 MiB"],
])("refuses file %#, %s", (name, text, problem) => {
  expect(() => keysOf(name, text)).toThrow(problem);
  expect(() => keysOf(name, text)).not.toThrow("hunter2");
});
