import { expect, test } from "vitest";
import { noteSkippedLines, parseEnvFile, parseSystemdEnvFile, plainDialect } from "./env-file.ts";

test.each([
  ["A=1 # one\nB=2\t#two", { A: "1", B: "2" }],
  ["A= # empty\nB=#fff\nC=a#b", { A: "", B: "#fff", C: "a#b" }],
  [`A="1 # 2" # it's "three"\nB='#'#four`, { A: "1 # 2", B: "#" }],
  [`A="{"b":1}"\nB='it's'\nC="a"b`, { A: '{"b":1}', B: "it's", C: '"a"b' }],
  [`A="open\nB="2"`, { A: '"open', B: "2" }],
  [`export A = "1\nB=2\\$\\\\n"\nC\nhttp://example.com`, { A: "1\nB=2$\\n" }],
])("reads the dotenv file %j", (text, variables) => {
  expect(parseEnvFile(text, plainDialect)).toEqual(variables);
});

test.each([
  ["A=1 # one\n# B=2 \\\n;C=3\nD = 4 ", { A: "1 # one", D: "4" }],
  [`A="a" 'b'c "d"\nB=a\\\nb\\\\\nC="\\n\\$\nD=1"`, { A: 'abc "d"', B: "ab\\", C: "\\n$\nD=1" }],
])("reads the EnvironmentFile %j", (text, variables) => {
  expect(parseSystemdEnvFile(text)).toEqual(variables);
});

test.each([
  ['# one\n\nA="1\ntwo words"\nexport B=\nC: 3', undefined],
  ["A='1\n2'\nset B=2", "line 3 (expected NAME=value)"],
  ["A\nB=1\nÄ=1", "lines 1, 3 (expected NAME=value)"],
  ["no value\n".repeat(12), "lines 1, 2, 3, 4, 5, 6, 7, 8, 9, 10 and 2 more (expected NAME=value)"],
])("names the skipped lines of %j", (text, note) => {
  expect(noteSkippedLines(text)).toBe(note);
});
