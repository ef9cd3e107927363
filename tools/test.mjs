// Starts Vitest for `npm test` and the other test scripts, and passes all arguments on. It installs
// the packages first, and afterwards removes every process and temporary file that the tests left.
// Unless an argument selects tests, it runs the quick set. See docs/internals/testing.md.

import { constants } from "node:os";
import { join } from "node:path";
import { ensureInstalled, requireNode, root, say } from "./support.mjs";
import { RunScope } from "./test/run-scope.mjs";

requireNode();
ensureInstalled();

const scope = new RunScope();
let interruption;
process.on("exit", () => scope.close());
for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) {
  process.on(signal, () => {
    interruption ??= signal;
    scope.endProcesses();
  });
}

const words = process.argv.slice(2);
const { filter, options } = (await import("vitest/node")).parseCLI(["vitest", "run", ...words]);
// The parser has printed the help.
if (options.help) process.exit();
const selections = [
  filter[0],
  options.mode,
  options.project,
  options.testNamePattern,
  options.changed,
];
if (selections.every((value) => value === undefined)) words.push("--mode=quick");
const vitest = join(root, "node_modules/vitest/vitest.mjs");
const status = await scope.run([process.execPath, vitest, "run", ...words]);
if (interruption) say(`interrupted by ${interruption}`);
process.exitCode = interruption ? 128 + constants.signals[interruption] : (status ?? 1);
