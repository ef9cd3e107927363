// Tests Portal as new users install it. Real package managers install the tarball and the git URL
// of the last commit, with dependencies from the registry. The standalone executable runs without
// Node.
//
//     npm run test:install [-- [--all] WORD ...]
//
// WORD selects the checks whose names contain all the words. `--all` runs every combination of
// package manager, source and Node version, instead of using each at least once.
import { mkdtempSync, rmSync } from "node:fs";
import { rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { ensureBuilt } from "../../tools/build.mjs";
import { root } from "../../tools/support.mjs";
import { createChecks } from "../support/checks.mjs";
import { checkExecutable } from "./executable.mjs";
import { checkCompilers, checkMainJob, install } from "./installed.mjs";
import { managers, nodes, Shell } from "./shell.mjs";

const checkTimeoutMs = 15 * 60_000;
const { values, positionals: words } = parseArgs({
  allowPositionals: true,
  options: { all: { type: "boolean" } },
});
const defaultMatrix = [
  ["npm 10", "tarball", "Node 22"],
  ["npm 11", "git", "Node 24"],
  ["pnpm", "tarball", "Node 26"],
  ["yarn", "tarball", "Node 20"],
];
const all = Object.keys(nodes).flatMap((node) =>
  Object.keys(managers).flatMap((manager) =>
    ["tarball", "git"].map((source) => [manager, source, node]),
  ),
);

ensureBuilt();
const work = mkdtempSync(join(tmpdir(), "portal-install-"));
process.on("exit", () => rmSync(work, { recursive: true, force: true }));
for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => process.exit(1));
const checks = createChecks("install", { verbose: true });
const packed = await new Shell(root).run(
  `npm pack --silent --ignore-scripts --pack-destination '${work}'`,
);
const commit = await new Shell(root).run("git rev-parse HEAD");
const sources = { tarball: join(work, packed.trim()), git: `git+file://${root}#${commit.trim()}` };

for (const [manager, source, node] of values.all ? all : defaultMatrix) {
  await check(`${manager} installs from ${source} on ${node}`, async (folder) => {
    const shell = await Shell.withTools(folder, [nodes[node], managers[manager].tool]);
    await install(shell, managers[manager], sources[source]);
    await checkMainJob(shell, managers[manager]);
  });
}
await check(
  "the package works with TypeScript 5 in every module resolution mode, and with Jest",
  (folder) => checkCompilers(new Shell(folder), sources.tarball),
);
for (const node of values.all ? Object.keys(nodes) : ["Node 20"]) {
  await check(`the executable built with ${node} runs standalone`, async (folder) => {
    await checkExecutable(await Shell.withTools(folder, [nodes[node]]));
  });
}
checks.finish();
process.exit();

async function check(name, body) {
  if (!words.every((word) => name.includes(word))) return;
  const folder = mkdtempSync(join(work, "project-"));
  await checks.check(name, () => body(folder), checkTimeoutMs);
  await rm(folder, { recursive: true, force: true });
}
