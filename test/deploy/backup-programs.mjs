// The part for the programs that backups run. `npm test` uses Debian's restic and sqlite3. This part
// runs the same tests with the newest versions from conda-forge.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { delimiter, join } from "node:path";
import { promisify } from "node:util";
import { root } from "../../tools/support.mjs";
import { condaPrograms } from "./conda.mjs";

const versions = { restic: "0.18.1", sqlite: "3.53.4" };
const timeoutMs = 20 * 60_000;

export function download() {
  return condaPrograms(versions);
}

export async function run({ checks }) {
  const env = { ...process.env, PATH: download() + delimiter + process.env.PATH };
  const options = { cwd: root, env, timeout: timeoutMs, maxBuffer: 2 ** 26 };
  const outputOf = (program, ...words) =>
    promisify(execFile)(program, words, options).then(
      ({ stdout }) => stdout,
      ({ message, stdout }) => assert.fail(`${message}\n${stdout}`),
    );
  const name = `backup-programs: restic ${versions.restic} and sqlite3 ${versions.sqlite}`;
  await checks.check(`${name} come first in PATH`, async () => {
    assert.equal((await outputOf("restic", "version")).split(" ")[1], versions.restic);
    assert.equal((await outputOf("sqlite3", "-version")).split(" ")[0], versions.sqlite);
  });
  const vitest = join(root, "node_modules/vitest/vitest.mjs");
  await checks.check(
    `${name} pass the tests of backups and restores`,
    () => outputOf(process.execPath, vitest, "run", "src/operations/server-backup/"),
    timeoutMs,
  );
}
