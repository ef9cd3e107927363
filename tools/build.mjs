// Builds dist/ from src/. It generates the wire codecs, runs tsc once to check and emit, and then
// bundles the program and the dashboard. It returns quickly if no source is newer than the last
// successful build.
//
//     node tools/build.mjs [--force]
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
  requireNode,
  root,
  say,
  toolCommand,
} from "./support.mjs";

const stamp = join(root, "dist/.stamp");
const lock = join(root, "dist/.lock");
const lockTimeoutMs = 120_000;

/** Installs and builds whatever is missing. Exits the process if the sources do not compile. */
export function ensureBuilt(options) {
  ensureInstalled();
  buildIfStale(options);
}

/** Like `ensureBuilt`, but accepts a built clone whose development packages have been pruned. */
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
  return changedSinceBuild()?.length === 0;
}

/**
 * Returns the inputs that are newer than the last build, relative to the root, or undefined if there
 * is no usable build. Directories count too, so that added and removed files are noticed.
 */
export function changedSinceBuild() {
  // Compare the lockfile by content, because `npm install` and `npm prune` rewrite it even when
  // nothing changes.
  if (!existsSync(stamp) || readFileSync(stamp, "utf8") !== lockHash()) return undefined;
  const builtAt = statSync(stamp).mtimeMs;
  return [
    ...["tsconfig.json", "tsconfig.build.json", "tools/codegen.mjs", "package.json"],
    ...["proto", "src", "sim", "tools/build", "tools/codegen"].flatMap(inputsIn),
  ].filter((path) => statSync(join(root, path)).mtimeMs > builtAt);
}

function inputsIn(folder) {
  const below = readdirSync(join(root, folder), { withFileTypes: true }).flatMap((entry) => {
    if (entry.name === "generated" || entry.name.endsWith(".test.ts")) return [];
    const path = `${folder}/${entry.name}`;
    return entry.isDirectory() ? inputsIn(path) : [path];
  });
  return [folder, ...below];
}

function build(force) {
  say("building dist/ ...");
  const started = performance.now();
  runOrFail([process.execPath, "tools/codegen.mjs", ...(force ? ["--force"] : [])], "codegen");
  // Take the timestamp before tsc reads the sources, so that a file changed during the build
  // triggers another build. Take it after codegen, whose output must not trigger one.
  const startedAt = new Date();
  if (force) rmSync(join(root, "dist/.tsbuildinfo"), { force: true });
  runOrFail(toolCommand("tsc", "-p", "tsconfig.build.json"), "the TypeScript build");
  for (const folder of ["dist/src", "dist/sim"]) removeOrphans(join(root, folder));
  runOrFail([process.execPath, "tools/build/runtime.mjs"], "bundling");
  runOrFail([process.execPath, "tools/build/page.mjs"], "the dashboard build");
  writeStamp(startedAt);
  say(`built in ${formatDuration(performance.now() - started)}`);
}

function runOrFail([command, ...args], what) {
  const result = spawnSync(command, args, { cwd: root, stdio: ["ignore", "inherit", "inherit"] });
  if (result.status !== 0) {
    rmSync(lock, { force: true });
    fail(`${what} failed (see above). Fix the errors and run the command again.`);
  }
}

/** Removes output files whose source no longer exists, so that stale modules cannot be imported. */
function removeOrphans(folder) {
  for (const entry of readdirSync(folder, { withFileTypes: true })) {
    const path = join(folder, entry.name);
    if (entry.isDirectory()) {
      removeOrphans(path);
      continue;
    }
    const source = relative(join(root, "dist"), path).replace(/\.(d\.c?ts|c?js|js\.map)$/, ".ts");
    if (!existsSync(join(root, source))) unlinkSync(path);
  }
}

function writeStamp(at) {
  writeFileSync(stamp, lockHash());
  // The stamp's modification time records when the build began.
  utimesSync(stamp, at, at);
}

/** Runs `work` under the build lock. A concurrent build waits and then finds dist/ up to date. */
function withLock(work) {
  mkdirSync(join(root, "dist"), { recursive: true });
  const deadline = performance.now() + lockTimeoutMs;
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

/** Removes the lock if its owner was killed during a build. */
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
