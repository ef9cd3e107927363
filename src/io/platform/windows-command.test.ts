import { describe, expect, test } from "vitest";
import { shellCommand, toSpawn } from "./windows-command.ts";

const files = [
  "C:\\bin\\npm",
  "C:\\bin\\npm.cmd",
  "C:\\my node\\node.exe",
  "D:\\app\\node.exe",
  "D:\\app\\job.bat",
];
const environment = { Path: 'C:\\bin;"C:\\my node"' };

function prepare(...command: string[]) {
  return toSpawn({ command, environment, directory: "D:\\app" }, (path) => files.includes(path));
}

test("finds a program by its suffix, in the PATH before the working directory", () => {
  expect(prepare("node", "a&b")).toMatchObject({ file: "C:\\my node\\node.exe", args: ["a&b"] });
  expect(prepare("./node").file).toBe("D:\\app\\node.exe");
  expect(prepare("job.bat").args.at(-1)).toBe('"D:\\app\\job.bat"');
  expect(() => prepare("yarn")).toThrow('there is no program "yarn" in the PATH');
});

describe("an argument of a batch file", () => {
  test.each([
    ["--save", "--save"],
    ["", '""'],
    ["a b&c|d", '"a b&c|d"'],
    ['x"&calc', '"x""&calc"'],
    ["%OS%", '"%%cd:~,%OS%%cd:~,%"'],
    ["a\\b c\\", '"a\\b c\\\\"'],
    ['a\\"b', '"a\\\\""b"'],
  ])("%j stays text", (word, quoted) => {
    const { args, options } = prepare("npm", word);
    expect(args).toEqual(["/e:on", "/v:off", "/d", "/s", "/c", `"C:\\bin\\npm.cmd ${quoted}"`]);
    expect(options.windowsVerbatimArguments).toBe(true);
  });

  test("is rejected if cmd.exe would cut it", () => {
    expect(() => prepare("npm", "a\ncalc")).toThrow("line break");
    expect(() => prepare("npm", "a".repeat(9_000))).toThrow("at most 8000 characters");
  });
});

test("a shell command line is passed unchanged, unless it has several lines", () => {
  expect(prepare(...shellCommand('echo "a" && dir\n')).args.at(-1)).toBe('"echo "a" && dir"');
  expect(() => prepare(...shellCommand("a\nb"))).toThrow("only one line");
});

test("a variable overrides an inherited one that differs in case", () => {
  const both = { Path: "C:\\old", path: "C:\\my node" };
  const { options } = toSpawn({ command: ["node"], environment: both }, (path) =>
    files.includes(path),
  );
  expect(options.env).toEqual({ path: "C:\\my node" });
});

test("an env prefix sets variables", () => {
  const { args, options } = prepare("env", "A=b=c", "node", "D=e");
  expect([args, options.env]).toEqual([["D=e"], { ...environment, A: "b=c" }]);
});
