// Runs `portal ls`. It prints the entries as they arrive, in JSON too, so that memory is bounded.

import { type Entry, walkLevel } from "../../operations/key-listing/walk-level.ts";
import type { CommandRun } from "../context/command-run.ts";
import { formatKey, type LevelFlags, walkJson, withLevel } from "./with-level.ts";

const jsonStart = '{"entries":[';

export function runLs(run: CommandRun, args: string[], flags: LevelFlags): Promise<void> {
  const line = ({ key }: Entry) => `${formatKey(run, key)}\n`;
  const json = ({ key, kv }: Entry) =>
    JSON.stringify({ kind: kv ? "key" : "folder", key: formatKey(run, key) });
  return withLevel(run, args, flags, async ({ walk, separator }) => {
    let first: Uint8Array | undefined;
    for await (const entries of walkLevel(walk, { separator })) {
      if (run.isJson) await run.cli.print((first ? "," : jsonStart) + entries.map(json).join(","));
      else await run.cli.print(entries.map(line).join(""));
      first ??= entries[0]?.key;
    }
    const jsonEnd = `],${JSON.stringify(walkJson(run, walk)).slice(1)}\n`;
    if (run.isJson) await run.cli.print(first ? jsonEnd : jsonStart + jsonEnd);
    return first;
  });
}
