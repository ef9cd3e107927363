// Helpers for the recorded releases, which are in the numbered directories next to this file.
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

export const releasedFolder = fileURLToPath(new URL(".", import.meta.url));

/** Timeout of one test. It only catches hangs, because a busy machine can be ten times slower. */
export const patienceMs = 300_000;

/** Returns the recorded releases, oldest first. */
export function releases() {
  return readdirSync(releasedFolder)
    .filter((name) => /^\d+$/.test(name))
    .map((name) => ({ number: Number(name), folder: join(releasedFolder, name) }))
    .sort((a, b) => a.number - b.number);
}

const maxDifferences = 20;

/** Returns the first few lines that are in only one of `recorded` and `now`. */
export function differences(recorded, now) {
  const [then, today] = [new Set(recorded), new Set(now)];
  const all = [
    ...recorded.filter((line) => !today.has(line)).map((line) => `missing: ${line}`),
    ...now.filter((line) => !then.has(line)).map((line) => `new:  ${line}`),
  ];
  const more = all.length - maxDifferences;
  return more > 0 ? [...all.slice(0, maxDifferences), `and ${more} more`] : all;
}
