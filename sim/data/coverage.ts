// Prints the share of the file-moving code that the data simulation reaches. It counts the lines of
// the built JavaScript that are inside functions, except for comments and bare punctuation.
//
//     npm run build && node dist/sim/data/coverage.js

import { readFileSync } from "node:fs";
import type { Profiler } from "node:inspector";
import { Session } from "node:inspector/promises";
import { fileURLToPath } from "node:url";

/** The omitted files of artifacts/ work only in the store. */
const movesFiles = /\/src\/scheduler\/(.*\/(releases|kept-data)\/.*|.*\/replace-data\.js)$/;
const [seeds, stride] = [150, 251];

const session = new Session();
session.connect();
await session.post("Profiler.enable");
await session.post("Profiler.startPreciseCoverage", { callCount: true, detailed: true });
// V8 counts only in code that it compiles from now on.
const { listSweepCases, runDataSeed, runSweepCase } = await import("./data-runs.ts");
for (let seed = 1; seed <= seeds; seed++) await runDataSeed(seed);
for (const [at, one] of (await listSweepCases()).entries())
  if (at % stride === 0) await runSweepCase(one);

const { result } = await session.post("Profiler.takePreciseCoverage");
const rows = result.filter(({ url }) => movesFiles.test(url)).map(countLines);
const sum = (field: "reached" | "lines") => rows.reduce((total, row) => total + row[field], 0);
for (const { name, reached, lines } of [
  ...rows,
  { name: "total", reached: sum("reached"), lines: sum("lines") },
])
  process.stdout.write(
    `${Math.round((100 * reached) / lines)}%\t${reached} of ${lines}\t${name}\n`,
  );

function countLines({ url, functions }: Profiler.ScriptCoverage) {
  // The first function is the module itself. The innermost range around a position has its count.
  const ranges = functions.slice(1).flatMap((it) => it.ranges);
  ranges.sort((a, b) => a.endOffset - a.startOffset - (b.endOffset - b.startOffset));
  let [reached, lines] = [0, 0];
  const text = readFileSync(fileURLToPath(url), "utf8");
  for (const { index, 0: indent } of text.matchAll(/^ *(?=[^\s/*].*\w)/gm)) {
    const at = index + indent.length;
    const range = ranges.find(({ startOffset, endOffset }) => startOffset <= at && at < endOffset);
    if (range) lines++;
    if (range?.count) reached++;
  }
  return { name: url.replace(/.*\/src\/scheduler\//, ""), reached, lines };
}
