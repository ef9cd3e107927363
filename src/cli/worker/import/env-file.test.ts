import { expect, test } from "vitest";
import { parseEnvFile, parseSystemdEnvFile, plainDialect } from "./env-file.ts";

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
