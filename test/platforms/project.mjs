// Creates a user's project: the programs in project/, the packed Portal and its dependencies.
import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { cpSync, existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { inject } from "vitest";
import { root } from "../../tools/support.mjs";
import { buildOnce } from "../support/build-once.mjs";
import { onExit } from "../support/on-exit.mjs";
import { withoutVitest } from "../support/without-vitest.mjs";
import { installedFromLock } from "./downloads.mjs";

const here = join(root, "test/platforms");
export const commandTimeoutMs = 300_000;

/** Returns the node_modules directory for the lockfile in project/ or runtimes/. */
export function lockedPackages(name) {
  return installedFromLock(join(here, name), name === "runtimes" ? ["--force"] : []);
}

export class Project {
  /** `hasTools` adds the bundlers and test runners. `hasAddons: false` acts as --omit=optional. */
  constructor(parent, { hasTools = false, hasAddons = true } = {}) {
    this.parent = parent;
    this.folder = mkdtempSync(join(parent, "project-"));
    this.portal = join(this.folder, "node_modules/portal-kv");
    cpSync(join(here, "project"), this.folder, { recursive: true });
    if (hasTools) link(lockedPackages("project"), join(this.folder, "node_modules"));
    mkdirSync(this.portal, { recursive: true });
    execFileSync("tar", ["-xzf", packedPortal(), "--strip-components=1", "-C", this.portal]);
    const { packages } = JSON.parse(readFileSync(join(root, "package-lock.json"), "utf8"));
    for (const [path, { dev, optional }] of Object.entries(packages)) {
      const isNeeded = path !== "" && !dev && (hasAddons || !optional);
      if (isNeeded && existsSync(join(root, path)) && !existsSync(join(this.portal, path)))
        link(join(root, path), join(this.portal, path));
    }
  }

  /** Returns a new directory outside the project, from which no package can be found. */
  outside() {
    return mkdtempSync(join(this.parent, "outside-"));
  }

  /** Starts a command. `exited` resolves to `{ status, signal, output }`. */
  start([command, ...args], env = {}) {
    const child = spawn(command, args, {
      cwd: this.folder,
      env: { ...withoutVitest(process.env), ...env },
      stdio: ["ignore", "pipe", "pipe"],
      timeout: commandTimeoutMs,
      killSignal: "SIGKILL",
    });
    const kill = () => child.kill("SIGKILL");
    const killOnExit = onExit(["kill", "-s", "KILL", child.pid]);
    let output = "";
    for (const stream of [child.stdout, child.stderr])
      stream.on("data", (chunk) => {
        output += chunk;
      });
    const exited = new Promise((resolve, reject) => {
      child.on("error", reject).on("close", (status, signal) => {
        killOnExit.cancel();
        resolve({ status, signal, output });
      });
    });
    return { child, exited, kill };
  }

  /** Runs a command that must succeed, and resolves to its output. */
  async run(command, env) {
    const { status, output } = await this.start(command, env).exited;
    assert.equal(status, 0, output);
    return output;
  }

  /** Runs the main job with `command`, which starts main.mjs or its bundle. Resolves to the log. */
  async runJob(command, { flags = {}, env } = {}) {
    const rest = [this.outside(), JSON.stringify(flags)];
    const { status, signal, output } = await this.start([...command, "crash", ...rest], env).exited;
    // A wrapper such as bwrap reports the signal in its exit status.
    assert.ok(signal === "SIGKILL" || status === 137, output);
    return checkLog(await this.run([...command, "restart", ...rest], env));
  }
}

/** Returns the path of Portal's tarball. Packing takes many seconds, so all test files share it. */
function packedPortal() {
  const folder = buildOnce(join(inject("sharedFolder"), "tarball"), (out) => {
    const args = ["pack", "--silent", "--ignore-scripts", "--pack-destination", out];
    execFileSync("npm", args, { cwd: root });
  });
  return join(folder, readdirSync(folder)[0]);
}

/** Checks that the step "restart" has ended and that no thread has failed. */
export function checkLog(log) {
  assert.match(log, /^done$/m);
  assert.doesNotMatch(log, /^(error|fatal): |compaction failed|thread is unavailable/m);
  return log;
}

/** Copies a directory, with hard links where the file system allows them. */
export function link(source, target) {
  mkdirSync(target, { recursive: true });
  try {
    execFileSync("cp", ["-al", `${source}/.`, target], { stdio: "pipe" });
  } catch {
    cpSync(source, target, { recursive: true, verbatimSymlinks: true });
  }
}
