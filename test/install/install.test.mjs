// Tests Portal as new users install it. Real package managers install the tarball and the git URL
// of the last commit, with dependencies from the registry. The standalone executable runs without
// Node.
//
// The long form runs every combination of package manager, source and Node version. The others use
// each at least once.

import { mkdtempSync, readdirSync } from "node:fs";
import { rm } from "node:fs/promises";
import { join } from "node:path";
import { afterEach, beforeAll, beforeEach, test } from "vitest";
import { root } from "../../tools/support.mjs";
import { useFolder } from "../support/hooks.mjs";
import { isLong } from "../support/length.ts";
import { checkExecutable } from "./executable.mjs";
import { checkCompilers, checkMainJob, install } from "./installed.mjs";
import { managers, nodes, Shell } from "./shell.mjs";
import { checkTour } from "./tour.mjs";

const defaultMatrix = [
  ["npm 10", "tarball", "Node 22"],
  ["npm 11", "git", "Node 24"],
  ["npm 11", "tarball", "Node 20"],
  ["npm 12", "tarball", "Node 26"],
  ["npm 12", "git", "Node 26"],
  ["pnpm", "tarball", "Node 26"],
  ["yarn", "tarball", "Node 20"],
];
const all = Object.keys(nodes).flatMap((node) =>
  Object.keys(managers).flatMap((manager) =>
    ["tarball", "git"].map((source) => [manager, source, node]),
  ),
);
const isSupported = ([manager, , node]) => !(manager === "npm 12" && node === "Node 20");

const work = useFolder("install");
let sources;
/** Each test has its own empty directory. */
let folder;

beforeAll(async () => {
  const shell = new Shell(root);
  await shell.run(`npm pack --pack-destination '${work}'`);
  const commit = await shell.run("git rev-parse HEAD");
  sources = {
    tarball: join(work, readdirSync(work)[0]),
    git: `git+file://${root}#${commit.trim()}`,
  };
});
beforeEach(() => {
  folder = mkdtempSync(join(work, "project-"));
});
afterEach(() => rm(folder, { recursive: true, force: true }));

test.for(isLong ? all.filter(isSupported) : defaultMatrix)(
  "%s installs from %s on %s, and the package runs the README's tour",
  async ([manager, source, node]) => {
    const shell = await Shell.withTools(folder, [nodes[node], managers[manager].tool]);
    await install(shell, managers[manager], sources[source]);
    await checkMainJob(shell, managers[manager]);
    await rm(join(folder, "portal-data"), { recursive: true });
    await checkTour(shell, managers[manager]);
  },
);

test("the package works with TypeScript 5 in every module resolution mode, and with Jest", () =>
  checkCompilers(new Shell(folder), sources.tarball));

test.for(isLong ? Object.keys(nodes) : ["Node 20"])(
  "the executable built with %s runs standalone",
  async (node) => {
    await checkExecutable(await Shell.withTools(folder, [nodes[node]]));
  },
);
