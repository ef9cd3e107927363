// Runs a plan's files with Vitest, on the current Node, and reads the results from the journal.

import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { root } from "../support.mjs";

export async function runVitest({ files, length, mode, vitestOptions }, scope, tally) {
  const journal = join(scope.folder, "journal");
  writeFileSync(journal, "");
  const list = join(scope.folder, "list");
  writeFileSync(list, files.join("\n"));
  const command = [
    process.execPath,
    join(root, "node_modules/vitest/vitest.mjs"),
    "run",
    "--reporter=default",
    `--reporter=${join(root, "tools/test/journal-reporter.mjs")}`,
    "--reporter=json",
    `--outputFile.json=${join(root, "node_modules/.cache/portal/vitest.json")}`,
    `--mode=${mode}`,
    ...vitestOptions,
  ];
  const env = {
    PORTAL_TEST_LENGTH: length,
    PORTAL_TEST_JOURNAL: journal,
    PORTAL_TEST_LIST: list,
    // Loading extra CA certificates adds 50 ms to every Node start, and no test connects to other
    // machines.
    NODE_EXTRA_CA_CERTS: undefined,
    // The gRPC tests must not depend on a file that this machine's environment names.
    GRPC_DEFAULT_SSL_ROOTS_FILE_PATH: undefined,
  };
  const { status } = await scope.run(command, { env });
  // The text after the last newline is empty or an incomplete record.
  const lines = readFileSync(journal, "utf8").split("\n").slice(0, -1);
  for (const line of lines) tally.add(JSON.parse(line));
  tally.add({ type: "exited", status });
}
