// `npm start` takes a fresh clone to a running member with a dashboard and a scheduler.
//
// It installs and builds whatever is missing, and then runs one member on 127.0.0.1:2379 with its
// data in ./portal-data. The dashboard (127.0.0.1:2377) and the local agent run in a separate
// process, so that their failures cannot affect the member.

import { spawn } from "node:child_process";
import { existsSync } from "node:fs";
import { createServer } from "node:net";
import { constants } from "node:os";
import { delimiter, join, sep } from "node:path";
import { ensureRunnable } from "./build.mjs";
import { isWindows, requestStop, stoppableEnvironment, toolName } from "./platform.mjs";
import { onShutdown } from "./shutdown.mjs";
import { fail, requireNode, root, say, servingFlags } from "./support.mjs";

const main = join(root, "dist/src/main.js");
/**
 * The scheduler is restarted only if it ran at least this long. A quicker failure would probably
 * repeat.
 */
const minUptimeForRestartMs = 10_000;
const usage = `Usage: npm start [-- FLAGS]

  --no-transfer             no dashboard and no REST calls
  --no-agent                run no workers on this machine
  --transfer-listen H:P     where the dashboard listens

Other flags go to the member, such as --data-dir DIR or --listen-client-urls http://127.0.0.1:2479.
\`${toolName} server --help\` lists them.`;

requireNode();
if (process.argv.some((word) => word === "--help" || word === "-h")) {
  console.log(usage);
  process.exit(0);
}
ensureRunnable();
if (!existsSync(main)) fail("dist/src/main.js is missing. Run: node tools/build.mjs --force");
await start(ownOptions(process.argv.slice(2)));

async function start({ hasTransfer, hasAgent, listen, memberArguments }) {
  const address = hasTransfer ? (listen ?? (await freeAddress(2377))) : undefined;
  const dashboard = address ? { PORTAL_DASHBOARD_URL: `http://${address}` } : {};
  let scheduler;
  let agentDir;
  let stopping;
  let haveWorkersStopped = false;
  const hurry = new AbortController();
  const member = run(
    [...servingFlags, main, "server", ...withDefaults(memberArguments)],
    dashboard,
  );
  member.on("message", (facts) => {
    if (hasAgent) agentDir = join(facts.dataDir, "agent");
    if (hasTransfer || hasAgent) startScheduler(schedulerArguments(facts));
  });
  member.on("error", (error) => fail(`the member could not be started: ${error.message}`));
  member.on("exit", (status, signal) => {
    const code = signal ? 128 + constants.signals[signal] : (status ?? 1);
    void stopScheduler("SIGTERM").then(() => process.exit(code));
  });

  function startScheduler(args) {
    if (stopping) return;
    const startedMs = performance.now();
    scheduler = run([main, "transfer", ...args]);
    scheduler.on("error", (error) => say(`the scheduler could not be started: ${error.message}`));
    scheduler.on("exit", () => {
      if (stopping) return;
      // Its workers keep running, and the restarted agent adopts them.
      if (performance.now() - startedMs > minUptimeForRestartMs)
        setTimeout(startScheduler, 1_000, args);
      else say("the scheduler and the dashboard failed (see above); the member is still running");
    });
  }

  function schedulerArguments({ clientUrls: [url = ""] }) {
    const endpoint = url.replace(/\/\/(0\.0\.0\.0|\[::\])/, "//127.0.0.1");
    return [
      "--endpoints",
      endpoint,
      "--quiet",
      // The member is our own child process, so its certificate needs no verification.
      ...(url.startsWith("https:") ? ["--insecure-skip-tls-verify"] : []),
      ...(address ? ["--listen", address] : ["--no-http"]),
      ...(agentDir ? ["--agent-dir", agentDir] : []),
    ];
  }

  /** Resolves when the scheduler and all its workers have stopped, however the scheduler ends. */
  function stopScheduler(signal) {
    stopping ??= (async () => {
      if (isRunning(scheduler)) {
        requestStop(scheduler, signal === "SIGINT" ? signal : "SIGTERM");
        await new Promise((resolve) => scheduler.once("exit", resolve));
      }
      if (agentDir && existsSync(agentDir)) await stopWorkers(agentDir, hurry.signal);
      haveWorkersStopped = true;
    })();
    return stopping;
  }

  /**
   * Stops the scheduler before the member, because workers may need the store while they shut down.
   * A second signal ends their grace periods.
   */
  function end(signal) {
    if (!stopping) return void stopScheduler(signal).then(() => requestStop(member, signal));
    if (haveWorkersStopped) return requestStop(member, signal);
    hurry.abort();
    if (isRunning(scheduler)) scheduler.kill("SIGKILL");
  }

  await onShutdown(end);
}

/** Stops whatever an agent that was killed or has crashed has left running. Never rejects. */
async function stopWorkers(agentDir, hurry) {
  try {
    const { stopLeftovers } = await import("../dist/src/scheduler/agent/stop-leftovers.js");
    if (!(await stopLeftovers(agentDir, hurry))) say("some workers have survived SIGKILL");
  } catch (error) {
    say(`some workers may still be running: ${error.message}`);
  }
}

/**
 * Spawns a child in its own process group. Ctrl-C then reaches only this process, which stops the
 * children in order. On Windows that would cost the child its console, so it ignores Ctrl-C instead.
 */
function run(args, environment = {}) {
  return spawn(process.execPath, args, {
    stdio: ["ignore", "inherit", "inherit", "ipc"],
    detached: !isWindows,
    // PORTAL_TOOL is the name by which printed hints refer to the command.
    env: { ...ownEnvironment(), PORTAL_TOOL: toolName, ...stoppableEnvironment, ...environment },
  });
}

/**
 * Returns the environment without npm's additions. Workers inherit it and must behave as they do
 * under any other agent.
 */
function ownEnvironment() {
  // Windows ignores the case of these names, and usually spells the last one "Path".
  const omitted = new RegExp("^(npm_|INIT_CWD$|PATH$)", isWindows ? "i" : "");
  const own = Object.entries(process.env).filter(([name]) => !omitted.test(name));
  const folders = (process.env.PATH ?? "").split(delimiter);
  const isNpmsFolder = (folder) => /node_modules[\\/]\.bin$|node-gyp-bin$/.test(folder);
  const PATH = folders.filter((folder) => !isNpmsFolder(folder)).join(delimiter);
  return { ...Object.fromEntries(own), PATH };
}

function isRunning(child) {
  return child !== undefined && child.exitCode === null && child.signalCode === null;
}

function ownOptions(args) {
  const options = { hasTransfer: true, hasAgent: true, listen: undefined, memberArguments: [] };
  for (let at = 0; at < args.length; at += 1) {
    const [flag, value] = args[at].split("=", 2);
    if (flag === "--no-transfer") options.hasTransfer = false;
    else if (flag === "--no-agent") options.hasAgent = false;
    else if (flag === "--transfer-listen") options.listen = value ?? args[++at];
    else options.memberArguments.push(args[at]);
  }
  return options;
}

/** Returns a loopback address with `port`, or with a free port if that one is in use. */
function freeAddress(port) {
  return new Promise((resolve) => {
    const probe = createServer();
    probe.on("error", () => resolve(freeAddress(0)));
    probe.listen(port, "127.0.0.1", () => {
      const address = `127.0.0.1:${probe.address().port}`;
      probe.close(() => resolve(address));
    });
  });
}

/**
 * Adds defaults for the data directory, listen address, compaction and allowed origins, unless the
 * user set them or named a configuration file.
 */
function withDefaults(userArguments) {
  const settingOf = (flag) => {
    const at = userArguments.findIndex((one) => new RegExp(`^--?${flag}(=|$)`).test(one));
    const given = userArguments[at]?.split("=").slice(1).join("=") || userArguments[at + 1];
    return at >= 0 ? (given ?? "") : process.env[`ETCD_${flag.replaceAll("-", "_").toUpperCase()}`];
  };
  if (settingOf("config-file") !== undefined) return userArguments;
  const defaults = [];
  const setDefault = (flag, value) => {
    if (settingOf(flag) === undefined) defaults.push(`--${flag}`, value);
  };
  const address = "http://127.0.0.1:2379";
  setDefault("data-dir", `.${sep}portal-data`);
  setDefault("listen-client-urls", address);
  // A retention is the user's own decision on how much history to keep.
  const upkeep =
    settingOf("auto-compaction-retention") === undefined ? "compact-when-full" : "auto-disarm";
  // The server takes the flags of a directory that was embedded from this record.
  const record = join(settingOf("data-dir") || "portal-data", "member", "compaction");
  if (settingOf(upkeep) === undefined && !existsSync(record)) defaults.push(`--${upkeep}`);
  // By default, a member lets any web page read its keys, which include the secrets of workers.
  setDefault("cors", address);
  const urls = (settingOf("listen-client-urls") ?? address).split(",");
  const isLocal = urls.every((url) => /^https?:\/\/(localhost|127\.0\.0\.1)(:\d+)?\/?$/.test(url));
  if (isLocal) setDefault("host-whitelist", "localhost,127.0.0.1");
  return [...defaults, ...userArguments];
}
