// Helpers that the scripts share: the repository root, checks of the installed packages, and
// running commands. It imports no package, because it runs before anything is installed.

import { spawn, spawnSync } from "node:child_process";
import { createHash } from "node:crypto";
import { existsSync, lstatSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { isWindows, npmCommand } from "./platform.mjs";

export const root = join(dirname(fileURLToPath(import.meta.url)), "..");

const oldestNode = [20, 19];

/** Exits with a clear message if this Node version is too old. */
export function requireNode() {
  const [major, minor] = process.versions.node.split(".").map(Number);
  if (major > oldestNode[0] || (major === oldestNode[0] && minor >= oldestNode[1])) return;
  fail(
    `Portal needs Node ${oldestNode.join(".")} or newer; this is ${process.versions.node} ` +
      `(${process.execPath}). Install a newer Node and run the command again.`,
  );
}

/** Prints `message`, in red on a terminal, and exits with status 1. */
export function fail(message) {
  const text = `portal: ${message}`;
  console.error(process.stderr.isTTY ? `\u001b[31m${text}\u001b[39m` : text);
  process.exit(1);
}

export function say(message) {
  console.log(`portal: ${message}`);
}

/** Formats a duration, for example as "0.9 s" or "1 min 5 s". */
export function formatDuration(durationMs) {
  const seconds = durationMs / 1000;
  if (seconds < 60) return `${seconds.toFixed(1)} s`;
  const whole = Math.round(seconds);
  return `${Math.floor(whole / 60)} min ${whole % 60} s`;
}

const lockFile = join(root, "package-lock.json");
const installStamp = join(root, "node_modules/.portal-installed");

/** Reports whether node_modules matches the lockfile. */
export function isInstalled() {
  if (!existsSync(join(root, "node_modules/.package-lock.json"))) return false;
  if (existsSync(installStamp)) return readFileSync(installStamp, "utf8") === lockHash();
  // There is no stamp after a manual install, so compare with the copy of the lockfile that npm
  // writes last.
  return (
    statSync(join(root, "node_modules/.package-lock.json")).mtimeMs >= statSync(lockFile).mtimeMs
  );
}

/**
 * Reports whether the compiler is installed. A production install can run a build but cannot create
 * one.
 */
export function hasBuildTools() {
  return existsSync(packageCommand("tsc"));
}

/** Installs the locked packages if they are missing or do not match the lockfile. */
export function ensureInstalled() {
  if (isInstalled() && hasBuildTools()) return;
  if (lstatSync(join(root, "node_modules"), { throwIfNoEntry: false })?.isSymbolicLink()) {
    // npm ci would empty the link's target, which may belong to another checkout.
    fail(
      "node_modules is a symbolic link, and its packages do not match the lockfile. Remove the link.",
    );
  }
  say("installing packages (npm ci) ...");
  const started = performance.now();
  // NODE_ENV=production or an `omit` setting would otherwise skip the compiler or its native
  // binary.
  const everything = ["--include=dev", "--include=optional"];
  const [npm, ...words] = npmCommand(["ci", ...everything, "--no-audit", "--no-fund"]);
  const result = spawnSync(npm, words, {
    cwd: root,
    // Skip the build in the prepare script, so that a compile error is not reported as a registry
    // failure.
    env: { ...process.env, PORTAL_BUILD_FOLLOWS: "1" },
    stdio: ["ignore", "inherit", "inherit"],
  });
  if (result.error?.code === "ENOENT") fail("npm was not found; it comes with Node.");
  if (result.status !== 0) {
    fail(
      "npm ci failed (see above). Check the network or the npm registry setting, then try again.",
    );
  }
  writeFileSync(installStamp, lockHash());
  say(`packages installed in ${formatDuration(performance.now() - started)}`);
}

export function lockHash() {
  return createHash("sha256").update(readFileSync(lockFile)).digest("hex");
}

/**
 * Runs a command and resolves to `{ status, signal, output }`. The status is 128 if a signal killed
 * it. Its output is shown, or collected in `output` if `capture` is set.
 */
export function run(command, args, options = {}) {
  const { capture = false, ...rest } = options;
  return new Promise((resolve, reject) => {
    const child = spawn(command, args, {
      cwd: root,
      stdio: ["ignore", capture ? "pipe" : "inherit", capture ? "pipe" : "inherit"],
      ...rest,
    });
    let output = "";
    child.stdout?.on("data", (chunk) => {
      output += chunk;
    });
    child.stderr?.on("data", (chunk) => {
      output += chunk;
    });
    child.on("error", reject);
    child.on("close", (status, signal) => {
      resolve({ status: status ?? 128, signal, output });
    });
  });
}

const commandScripts = {
  tsc: "typescript/bin/tsc",
  biome: "@biomejs/biome/bin/biome",
  buf: "@bufbuild/buf/bin/buf",
};

/**
 * Returns the command line that runs one of the build tools. On Windows, node_modules/.bin has only
 * batch files, so Node runs the package's script directly.
 */
export function toolCommand(name, ...words) {
  if (!isWindows) return [packageCommand(name), ...words];
  return [process.execPath, join(root, "node_modules", commandScripts[name]), ...words];
}

/** Returns the path of a command that an installed package provides. Windows cannot start it. */
export function packageCommand(name) {
  return join(root, "node_modules/.bin", name);
}

/** Node's options for a server process. bin/portal.sh uses the same ones and explains them. */
export const servingFlags = [
  "--max-semi-space-size=32",
  "--initial-old-space-size=96",
  "--concurrent-marking-max-worker-num=1",
];
