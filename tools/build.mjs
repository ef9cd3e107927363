// Builds dist/ from src/: generated wire code first, then one tsc run that checks and emits, then the bundles and the
// dashboard's page. Does nothing, quickly, when no source is newer than the last good build.
//
//   node tools/build.mjs [--force]
import { spawnSync } from "node:child_process";
import {
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  unlinkSync,
  utimesSync,
  writeFileSync,
} from "node:fs";
import { join, relative } from "node:path";
import { fileURLToPath } from "node:url";
import {
  ensureInstalled,
  fail,
  formatDuration,
  isInstalled,
  lockHash,
  packageCommand,
  requireNode,
  root,
  say,
} from "./support.mjs";

const stamp = join(root, "dist/.stamp");
const lock = join(root, "dist/.lock");
/** Not for the package. `files` can not say so: given a "!" there, yarn 1 packs everything, node_modules too. */
const typesOfTestParts = /(\btesting\b|\/(test|fake)-).*\.d\.ts$/;
const lockPatienceMs = 120_000;

/** Installs and builds what is missing. Ends the process when the sources do not compile. */
export function ensureBuilt(options) {
  ensureInstalled();
  buildIfStale(options);
}

/** The same for what only runs the build: a clone that was built and then pruned stays as it is. */
export function ensureRunnable() {
  if (!isInstalled() || !isBuilt()) ensureBuilt();
}

export function buildIfStale({ force = false } = {}) {
  if (!force && isBuilt()) return;
  withLock(() => {
    if (force || !isBuilt()) build(force);
  });
}

function isBuilt() {
  // The lockfile by its content: `npm install` and `npm prune` write it even when nothing changes.
  if (!existsSync(stamp) || readFileSync(stamp, "utf8") !== lockHash()) return false;
  const builtAt = statSync(stamp).mtimeMs;
  const settings = ["tsconfig.json", "tsconfig.build.json", "tools/codegen.mjs", "package.json"];
  return (
    settings.every((name) => statSync(join(root, name)).mtimeMs <= builtAt) &&
    ["proto", "src", "sim", "tools/build", "tools/codegen"].every(
      (name) => newestIn(join(root, name)) <= builtAt,
    )
  );
}

/** The latest change in a folder: of its files, and of itself (a file added or removed). */
function newestIn(folder) {
  let newest = statSync(folder).mtimeMs;
  for (const entry of readdirSync(folder, { withFileTypes: true })) {
    const path = join(folder, entry.name);
    if (entry.isDirectory()) {
      if (entry.name !== "generated") newest = Math.max(newest, newestIn(path));
    } else if (!entry.name.endsWith(".test.ts")) {
      newest = Math.max(newest, statSync(path).mtimeMs);
    }
  }
  return newest;
}

function build(force) {
  say("building dist/ ...");
  const started = performance.now();
  runOrFail(process.execPath, ["tools/codegen.mjs", ...(force ? ["--force"] : [])], "codegen");
  // Taken before reading the sources: what changes during the build is built again next time. Codegen changes the folder
  // that it writes to, which is no reason to build again.
  const startedAt = new Date();
  if (force) rmSync(join(root, "dist/.tsbuildinfo"), { force: true });
  runOrFail(packageCommand("tsc"), ["-p", "tsconfig.build.json"], "the TypeScript build");
  for (const folder of ["dist/src", "dist/sim"]) removeOrphans(join(root, folder));
  runOrFail(process.execPath, ["tools/build/runtime.mjs"], "bundling");
  runOrFail(process.execPath, ["tools/build/page.mjs"], "the build of the dashboard's page");
  writeStamp(startedAt);
  say(`built in ${formatDuration(performance.now() - started)}`);
}

function runOrFail(command, args, what) {
  const result = spawnSync(command, args, { cwd: root, stdio: ["ignore", "inherit", "inherit"] });
  if (result.status !== 0) {
    rmSync(lock, { force: true });
    fail(`${what} failed (see above). Fix the errors and run the command again.`);
  }
}

/** Removes output whose source is gone, so that nothing old can be imported by mistake. */
function removeOrphans(folder) {
  for (const entry of readdirSync(folder, { withFileTypes: true })) {
    const path = join(folder, entry.name);
    if (entry.isDirectory()) {
      removeOrphans(path);
      continue;
    }
    const source = relative(join(root, "dist"), path).replace(/\.(d\.c?ts|c?js|js\.map)$/, ".ts");
    if (!existsSync(join(root, source)) || typesOfTestParts.test(relative(root, path)))
      unlinkSync(path);
  }
}

function writeStamp(at) {
  writeFileSync(stamp, lockHash());
  // The file's own time says when the build began, not when it ended.
  utimesSync(stamp, at, at);
}

/** One build at a time in this folder; a second one waits, and then finds the work done. */
function withLock(work) {
  mkdirSync(join(root, "dist"), { recursive: true });
  const deadline = performance.now() + lockPatienceMs;
  while (!tryLock()) {
    if (performance.now() > deadline) {
      fail(`another build holds ${relative(root, lock)}. If none is running, remove that file.`);
    }
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 100);
  }
  try {
    work();
  } finally {
    rmSync(lock, { force: true });
  }
}

function tryLock() {
  try {
    writeFileSync(lock, String(process.pid), { flag: "wx" });
    return true;
  } catch (error) {
    if (error.code !== "EEXIST") throw error;
    breakStaleLock();
    return false;
  }
}

/** A lock whose owner is gone (killed in mid-build) is removed. */
function breakStaleLock() {
  try {
    const owner = Number(readFileSync(lock, "utf8"));
    if (owner > 0) process.kill(owner, 0);
  } catch (error) {
    if (error.code === "ESRCH") rmSync(lock, { force: true });
  }
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  requireNode();
  ensureBuilt({ force: process.argv.includes("--force") });
}
