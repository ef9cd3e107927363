// Runs the files of a plan with vitest, on this very Node, and takes what it has found from its journal.
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { root } from "../support.mjs";

export async function runVitest({ files, length, vitestOptions }, scope, tally) {
  const journal = join(scope.folder, "journal");
  writeFileSync(journal, "");
  const command = [
    process.execPath,
    join(root, "node_modules/vitest/vitest.mjs"),
    "run",
    ...files.map((file) => join(root, file)),
    "--reporter=default",
    `--reporter=${join(root, "tools/test/journal-reporter.mjs")}`,
    "--reporter=json",
    `--outputFile.json=${join(root, "node_modules/.cache/portal/vitest.json")}`,
    "--mode=compiled",
    ...vitestOptions,
  ];
  const env = {
    PORTAL_TEST_LENGTH: length,
    PORTAL_TEST_JOURNAL: journal,
    // Every Node would read them at its start, for 50 ms, and no test leaves this machine.
    NODE_EXTRA_CA_CERTS: undefined,
  };
  const { status } = await scope.run(command, { env });
  // What follows the last line's end is nothing, or was cut off.
  const lines = readFileSync(journal, "utf8").split("\n").slice(0, -1);
  for (const line of lines) tally.add(JSON.parse(line));
  tally.add({ type: "exited", status });
}
