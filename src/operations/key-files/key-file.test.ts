import { expect, test } from "vitest";
import { excerpt, utf8ByteString } from "./byte-string.ts";
import { secretKeysInFile } from "./file-secrets.ts";
import { splitJsonList } from "./json-list.ts";
import { checkFileSize, ImportError, maxFileBytes, parseKeyFile } from "./key-file.ts";

const fileWith = (...entries: string[]) =>
  `{"format": "portal-keys", "version": 1, "prefix": "a/", "keys": [\n${entries.join(",\n")}\n]}\n`;
const parse = (text: string | Uint8Array) => parseKeyFile(Buffer.from(text), "keys.json");
const pairsOf = (text: string | Uint8Array) =>
  parse(text).entries.map(({ key, value, isLeased }) => [key, value, isLeased]);

const sample = fileWith(
  '{"key": "a/grüße", "value": "] \\"one\\"\\r\\ntwo 😀\\\\"}',
  '{"keyBase64": "YS//", "valueBase64": "AAE=", "leased": true}',
  '{"key": "a/empty", "value": ""}',
);
const samplePairs = [
  ["a/empty", "", false],
  [utf8ByteString("a/grüße"), utf8ByteString('] "one"\r\ntwo 😀\\'), false],
  ["a/\xff", "\0\x01", true],
];

test("gives the same keys for every encoding, line ending and layout", () => {
  const windows = `\uFEFF${sample.replaceAll("\n", "\r\n")}`;
  const { keys, ...header } = JSON.parse(sample);
  for (const variant of [
    sample,
    windows,
    Buffer.from(windows, "utf16le"),
    Buffer.from(windows, "utf16le").swap16(),
    JSON.stringify({ keys, ...header }),
    JSON.stringify({ ...header, keys }, undefined, "\t"),
  ]) {
    expect(pairsOf(variant)).toEqual(samplePairs);
    expect(parse(variant).prefix).toBe("a/");
  }
  expect(() => parse(Buffer.from(sample, "latin1"))).toThrow(/keys.json: line 2/);
});

test("rejects the file wherever it is cut off", () => {
  for (let length = 0; length < sample.trimEnd().length; length++) {
    expect(() => parse(sample.slice(0, length))).toThrow(ImportError);
  }
  expect(() => parse(sample.slice(0, 90))).toThrow("it is cut off at line 2");
});

test("reads the output of etcdctl and of Consul", () => {
  const etcd = `{"header":{"cluster_id":14841639068965178418,"revision":4},"kvs":[{"key":"Yg==","version":1,"value":"dHdv","lease":7587869753155072262},{"key":"YQ==","version":1}],"count":2}`;
  expect(pairsOf(etcd)).toEqual([
    ["a", "", false],
    ["b", "two", true],
  ]);
  expect(pairsOf('{"header":{"revision":4}}')).toEqual([]);
  const consul = '[\n\t{\n\t\t"key": "app/a",\n\t\t"flags": 42,\n\t\t"value": "b25l"\n\t}\n]';
  expect(pairsOf(consul)).toEqual([["app/a", "one", false]]);
  expect(parse(consul).warnings).toEqual([expect.stringContaining("Consul flags")]);
});

const entry = '{"key": "a/x", "value": "1"}';
test.each([
  ["", "it is empty"],
  ["a/x\n1\n", "it is not a JSON object or list"],
  ['{"a/x": "1"}', "it was not written by"],
  ['[{"key": "a", "value": "test"}]', 'has no "flags"'],
  [fileWith(entry, '{"keyBase64": "YS94", "value": ""}'), '"a/x" occurs twice, on lines 2 and 3'],
  [
    fileWith(entry, '{"key": "b", "value": hunter2}'),
    "line 3 is not valid: expected a JSON value.",
  ],
  ['[{\n"key": "a",\n"flags": 0\n"value": ""}]', "line 4 is not valid: expected a comma"],
  ['[{\n"key": "C:\\data"}]', "line 2 is not valid: expected a JSON value"],
  ['{\n"header" {},\n"kvs": []}', "line 2 is not valid: expected a colon"],
  ['{"header": {}, "kvs": [\n{}\n],\n}', "line 4 is not valid: expected a name"],
  ['{"header": {}, "kvs": [\n{}\n]', "cut off at line 3"],
  ["\n// keys\n[]", "(line 2)"],
  [fileWith(`${entry}\n${entry}`), "line 3 is not valid: expected a comma"],
  [fileWith('{"key": "b", "value": "open}', entry), "line 2 is not valid: expected a closing"],
  [fileWith('{"key": "b", "value": 5}'), 'needs a string for "value"'],
  [fileWith('{"key": "b"}'), 'has no "value"'],
  [fileWith('{"key": "", "value": ""}'), "has an empty key"],
  [fileWith('{"key": "b", "\\u001b[2J": ""}'), 'unknown field "\\x1b[2J"'],
  [fileWith('{"key": "b", "valueBase64": "a b="}'), 'invalid base64 in "valueBase64"'],
  [fileWith('{"key": "b", "value": "", "valueBase64": ""}'), "has both"],
  [fileWith('{"key": "b", "value": "\\ud800"}'), "unpaired surrogate"],
  [fileWith(`{"key": ${"[".repeat(100_000)}`), "has too many fields"],
  [fileWith(entry).replace('"version": 1', '"version": 2'), "may need a newer Portal"],
  [fileWith(entry).replace("]}", `], "keys": [${entry}]}`), "exactly one list"],
  [fileWith(entry).repeat(2), "is not valid: expected the end of the file"],
  ['{"header":{},"kvs":[{"key":"YQ==","value":"YQ=="}],"more":true}', "--limit"],
  ['{"header":{},"kvs":[{"key":"YQ=="}]}', "--keys-only"],
])("names the problem of damaged file %#", (text, problem) => {
  expect(() => parse(text)).toThrow(problem);
});

test("limits the size of a file and the number of its keys", () => {
  expect(() => checkFileSize(maxFileBytes + 1, "big.json")).toThrow("larger than 256 MiB");
  expect([...splitJsonList("[{},{}]", 2).items]).toHaveLength(2);
  expect(() => splitJsonList("[{},{},{}]", 2)).toThrow("more than 2 keys");
});

test("an excerpt is one short line with whole characters", () => {
  expect(excerpt("a\n\x1b\\x0a")).toBe("a\\n\\x1b\\\\x0a");
  expect(excerpt(utf8ByteString(`${"键".repeat(100)}!${"值".repeat(100)}`), 300)).toMatch(
    /^…键+!值+…$/,
  );
});

test("finds the secrets of the workers in a file", () => {
  const value = JSON.stringify({ spec: { secrets: { PASSWORD: "db/schlüssel" } } });
  const worker = JSON.stringify({ key: "scheduler/workers/web", value });
  const file = parse(fileWith(worker, '{"key": "scheduler/workers/broken", "value": "{"}'));
  expect(secretKeysInFile(file)).toContain(utf8ByteString("db/schlüssel"));
});
