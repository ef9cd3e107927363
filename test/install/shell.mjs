// Simulates a user's terminal: a working directory, a PATH with a chosen Node and package manager,
// and none of the environment that this repository's `npm run` and Vitest set.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { existsSync, mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { root } from "../../tools/support.mjs";
import { onExit } from "../support/on-exit.mjs";
import { until } from "../support/until.mjs";
import { withoutVitest } from "../support/without-vitest.mjs";

const node = (version) => `node-${process.platform}-${process.arch}@${version}`;

export const nodes = {
  "Node 20": node("20.19.6"),
  "Node 22": node("22.24.0"),
  "Node 24": node("24.21.0"),
  "Node 26": node("26.15.1"),
};

const npm = { add: "npm install --engine-strict", exec: "npx --no --" };

/**
 * The package managers, each set to enforce `engines`. Yarn does so by default. `npmrcForGit` is the
 * setting that docs/start/install.md names for a Git URL.
 */
export const managers = {
  "npm 10": { ...npm, tool: "npm@10.9.11" },
  "npm 11": { ...npm, tool: "npm@11.21.3" },
  "npm 12": { ...npm, tool: "npm@12.2.3", npmrcForGit: "allow-git=root" },
  pnpm: {
    tool: "pnpm@10.34.10",
    add: "pnpm add --engine-strict",
    exec: "pnpm exec",
  },
  yarn: {
    tool: "yarn@1.22.22",
    add: 'yarn add --cache-folder "$PWD/.yarn"',
    exec: "yarn --silent",
  },
};

export class Shell {
  constructor(folder, environment = plainEnvironment()) {
    this.folder = folder;
    this.environment = environment;
  }

  /** Creates a shell with the executables of these npm packages at the front of its PATH. */
  static async withTools(folder, packages) {
    const shell = new Shell(folder);
    const folders = await Promise.all(packages.map(fetchTool));
    shell.environment.PATH = [...folders, shell.environment.PATH].join(":");
    // Yarn 1 would otherwise use its own default registry.
    shell.environment.YARN_REGISTRY = (await shell.run("npm config get registry")).trim();
    return shell;
  }

  /** Runs a command line and resolves to its output. If it fails, the error includes the output. */
  async run(line) {
    const job = this.start(line);
    const status = await job.ended;
    if (status !== 0) throw new Error(`\`${line}\` exited with status ${status}:\n${job.output()}`);
    return job.output();
  }

  /** Like `run`, but uses npm's default log level, and also fails if the command prints a warning. */
  async runWithoutWarning(line) {
    const output = await this.run(`unset npm_config_loglevel; NO_COLOR=1 ${line}`);
    assert.deepEqual(warningsIn(output), [], `\`${line}\` printed a warning:\n${output}`);
    return output;
  }

  start(line) {
    const options = { cwd: this.folder, env: this.environment, detached: true };
    const child = spawn("/bin/sh", ["-c", line], { ...options, stdio: ["ignore", "pipe", "pipe"] });
    const termination = onExit(["kill", "-s", "TERM", "--", -child.pid]);
    let isRunning = true;
    let output = "";
    const keep = (chunk) => {
      output += chunk;
    };
    for (const stream of [child.stdout, child.stderr]) stream.on("data", keep);
    const ended = new Promise((resolve) => child.on("close", resolve));
    void ended.then(() => {
      isRunning = false;
      termination.cancel();
    });
    return {
      pid: child.pid,
      ended,
      output: () => output,
      /** Waits until the output matches `pattern`, and resolves to the match. */
      async prints(pattern) {
        const what = () => `\`${line}\` prints ${pattern}:\n${output}`;
        await until(what, () => !isRunning || pattern.test(output), 600_000);
        const match = pattern.exec(output);
        if (!match) throw new Error(`\`${line}\` exited without printing ${pattern}:\n${output}`);
        return match;
      },
      /** Sends SIGINT, as Ctrl-C does, and waits for the command to exit. */
      async stop() {
        if (isRunning) signalGroup(child.pid, "SIGINT");
        await ended;
      },
    };
  }
}

/**
 * Returns the lines with a warning from Node, a package manager or a build tool. It omits those about
 * a setting in this machine's npmrc, which a nested npm repeats for its environment.
 */
function warningsIn(output) {
  const localSettings = output.match(/(?<=^npm warn Unknown (user|global) )config ".+?"/gm) ?? [];
  return output
    .split("\n")
    .filter((line) => /(\bwarn|warning|\bdeprecated)s?[\s:\]]/i.test(line))
    .filter((line) => !localSettings.some((setting) => line.includes(setting)));
}

/**
 * Installs an npm package into the tool cache and resolves to the directory with its executables.
 */
async function fetchTool(name) {
  const folder = join(root, "node_modules/.cache/portal/tools", name);
  if (!existsSync(join(folder, "node_modules/.package-lock.json"))) {
    mkdirSync(folder, { recursive: true });
    writeFileSync(join(folder, "package.json"), "{}");
    await new Shell(folder).run(`npm install --no-audit --no-fund ${name}`);
  }
  return join(folder, "node_modules/.bin");
}

function plainEnvironment() {
  const isFromRunner = (name) => /^(npm_(?!config_registry)|PORTAL_|(INIT_CWD|NODE)$)/.test(name);
  const kept = Object.entries(withoutVitest(process.env)).filter(([name]) => !isFromRunner(name));
  const path = process.env.PATH.split(":").filter((folder) => !folder.includes("node_modules"));
  // Silence npx's warnings about the local configuration, which would mix with Portal's output.
  const quiet = { npm_config_update_notifier: "false", npm_config_loglevel: "error" };
  return { ...Object.fromEntries(kept), PATH: path.join(":"), ...quiet };
}

function signalGroup(pid, signal) {
  try {
    process.kill(-pid, signal);
  } catch (error) {
    if (error.code !== "ESRCH") throw error;
  }
}
