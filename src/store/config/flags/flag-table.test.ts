// Checks on the flag table as a whole, for the mistakes that the type checker cannot catch.

import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { formatDuration } from "../../../base/text/durations.ts";
import { buildServerConfig } from "../server-config.ts";
import { flagGroups, flagNames, flags } from "./flag-table.ts";

test("every flag has a unique name, a valid default and a complete help text", () => {
  const declared = Object.values(flagGroups).flatMap((group) => Object.keys(group.flags));
  expect(flagNames).toHaveLength(declared.length);
  for (const { name, read, defaultText, help } of Object.values(flags)) {
    expect(() => read(defaultText), name).not.toThrow();
    expect(help, name).toMatch(/\S\.$/);
  }
});

test("help texts refer only to flags that exist", () => {
  const mentioned = Object.values(flags).flatMap(({ help }) => help.match(/(?<=--)[\w-]+/g) ?? []);
  expect(flagNames).toEqual(expect.arrayContaining([...new Set(mentioned)]));
});

test("every setting is mentioned by code outside the table", () => {
  const store = join(import.meta.dirname, "../..");
  const words = new Set(
    readdirSync(store, { recursive: true, encoding: "utf8" })
      .filter((path) => path.endsWith(".ts") && !/\.test\.ts$|-flags\.ts$/.test(path))
      .flatMap((path) => readFileSync(join(store, path), "utf8").match(/\w+/g) ?? []),
  );
  // The discovery client is in src/cli.
  const { ignored: _, discovery: __, ...groups } = flagGroups;
  const settings = Object.values(groups).flatMap((group) => Object.keys(group.flags));
  expect(settings.filter((setting) => !words.has(setting))).toEqual([]);
});

test("the help for --backend-batch-interval states how long changes wait to be flushed", () => {
  const { flushIntervalMs, flushDelayMs } = buildServerConfig("portal", new Map()).config.member;
  const { help } = flags["backend-batch-interval"];
  expect(help).toContain(`0s means ${formatDuration(flushIntervalMs)}.`);
  expect(help).toContain(
    `flushed after ${flushDelayMs / flushIntervalMs} intervals (${formatDuration(flushDelayMs)} by default)`,
  );
});
