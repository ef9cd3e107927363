// Detects performance regressions by benchmarking Put, Txn and Range alternately on this checkout
// and on another commit. The other commit is installed and built once, in bench/.cache.
//
//     npm run bench -- commit REVISION [--rounds N] [--out FILE]
import { execFileSync } from "node:child_process";
import { existsSync, mkdirSync, renameSync, rmSync } from "node:fs";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { portalScript, startPortal } from "../test/support/servers.mjs";
import { ensureBuilt } from "../tools/build.mjs";
import { fail, root } from "../tools/support.mjs";
import { requireH2load } from "./h2load.mjs";
import { describeMachine } from "./machine.mjs";
import { formatNumber, rateTable, writeTables } from "./report.mjs";
import { rateRows } from "./rows.mjs";

const { values: options, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    rounds: { type: "string", default: "3" },
    out: { type: "string", default: join(root, "bench/.cache/commit.md") },
  },
});
if (positionals.length !== 2)
  fail("pass the commit to compare with, for example: npm run bench -- commit HEAD~1");
ensureBuilt();
requireH2load();

const git = (...words) => execFileSync("git", words, { cwd: root, encoding: "utf8" }).trim();
const commit = git("rev-parse", "--short", "--verify", `${positionals[1]}^{commit}`);
const scripts = { [commit]: join(builtCheckout(), "bin/portal"), portal: portalScript };
const rows = rateRows
  .filter(({ id }) => ["put", "put-100", "range", "txn"].includes(id))
  .map((row) => ({ ...row, goal: "1 x" }));
const measurements = [];

for (let round = 0; round < Number(options.rounds); round += 1) {
  // Alternate row by row, so that both builds see the same machine conditions. Each row gets a
  // fresh member, so that data from earlier rows does not affect it.
  for (const row of rows) for (const name of Object.keys(scripts)) await measure(row, name);
}
const how = `Medians of ${options.rounds} rounds, in turn. ${describeMachine().join("; ")}.`;
const table = rateTable(rows, measurements, commit);
writeTables(options.out, `${how}\n\n${table}`, "npm run bench -- commit");

async function measure(row, name) {
  const server = await startPortal({ command: [scripts[name], "server"] });
  try {
    const value = await row.measure({ server, seconds: 5 });
    measurements.push({ row: row.id, server: name, value });
    const [rate, cpu] = [value.rate, value.cpuMicros].map(formatNumber);
    console.log(`bench: ${name}: ${row.title}: ${rate}/s, ${cpu} µs of CPU each`);
  } finally {
    await server.stop();
  }
}

function builtCheckout() {
  const folder = join(root, "bench/.cache", commit);
  if (existsSync(folder)) return folder;
  const draft = `${folder}.part`;
  rmSync(draft, { recursive: true, force: true });
  mkdirSync(draft, { recursive: true });
  git("archive", "-o", join(draft, "sources.tar"), commit);
  const inDraft = { cwd: draft, stdio: "inherit" };
  execFileSync("tar", ["-xf", "sources.tar"], inDraft);
  execFileSync("npm", ["ci"], inDraft);
  execFileSync("npm", ["run", "build"], inDraft);
  renameSync(draft, folder);
  return folder;
}
