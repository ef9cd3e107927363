import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { pathToFileURL } from "node:url";
import { expect, onTestFinished, test, vi } from "vitest";
import { logTo } from "../../base/log/text-log.ts";
import { Config } from "./config.ts";
import { fromEnvironment, fromFile } from "./sources.ts";

function saved(name: string, text: string): string {
  const folder = mkdtempSync(join(tmpdir(), "portal-config-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  writeFileSync(join(folder, name), text);
  return join(folder, name);
}

async function read(...sources: unknown[]): Promise<unknown> {
  await using config = await Config.open(sources as never);
  return config.get("");
}

test("accepts a file URL, a blank file and YAML merge keys", async () => {
  expect(await read(fromFile(pathToFileURL(saved("a.json", '{"a":1}'))))).toEqual({ a: 1 });
  expect(await read(fromFile(saved("a.json", "\r\n")))).toEqual({});
  const merging = saved("a.yaml", "base: &base { a: 1 }\nlive: { <<: *base, b: 2 }");
  expect(await read(fromFile(merging))).toEqual({ base: { a: 1 }, live: { a: 1, b: 2 } });
});

test.each([
  ["a.yaml", "a: &a { b: *a }", "a.b contains itself"],
  ["a.yaml", "- a", "but found an Array"],
  [".env", "A=1\nB=2", "only JSON and YAML"],
  ["a.toml", "[http]\nport = 1", "only JSON and YAML"],
])("rejects %s containing %j: %s", async (name, text, why) => {
  await expect(read(fromFile(saved(name, text)))).rejects.toThrow(why);
});

test("names the path when it is a directory", async () => {
  const folder = dirname(saved("a.json", ""));
  await expect(read(fromFile(folder))).rejects.toThrow(folder);
});

test("accepts numeric variables, a trailing carriage return and an undefined source", async () => {
  const variables = fromEnvironment("A_", { A_PORT: 80 as never, A_HOST: "db\r" });
  expect(await read({ port: 1 }, undefined, variables)).toEqual({ port: 80, host: "db" });
});

test.each([
  ["a.json", '{"text":"9007199254740995","safe":9007199254740991,"id":9007199254740993}'],
  ["a.yaml", "# 9007199254740995\nid: 9007199254740993"],
])("warns about an integer that loses precision in %s", async (name, text) => {
  const warn = vi.fn();
  const log = logTo({ warn, error: warn });
  await using config = await Config.open([fromFile(saved(name, text))], { log });
  expect(config.get("id")).toBe(2 ** 53);
  expect(warn.mock.calls).toEqual([[expect.stringContaining("9007199254740993 is too large")]]);
});

test("accepts defaults with a class instance that contains cycles and promises", async () => {
  class Pool {
    readonly ready = Promise.resolve();
    readonly owners = { first: this, second: this, third: this };
  }
  expect(await read({ port: 1, pool: new Pool() }, { port: 2 })).toMatchObject({ port: 2 });
});
