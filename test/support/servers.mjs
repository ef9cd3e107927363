// Starts and stops real server processes, either Portal from dist/ or etcd. Both get the same
// flags, free loopback ports and a temporary directory. Servers that are still running when this
// process exits are killed.

import { spawn } from "node:child_process";
import { appendFileSync, mkdtempSync, rmSync } from "node:fs";
import { get } from "node:http";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { createInterface } from "node:readline";
import { fileURLToPath } from "node:url";
import { freePorts } from "./free-ports.mjs";

const root = join(dirname(fileURLToPath(import.meta.url)), "../..");
/** Path of the launcher. It execs the server, so the child's pid is the server's pid. */
export const portalScript = join(root, "bin/portal");
export const mainScript = join(root, "dist/src/main.js");
export const isTest = process.env.VITEST !== undefined;
/** Benchmarks time the start, so they poll often. */
const readyPollMs = isTest ? 50 : 5;
const outputKeptBytes = 64 * 1024;
/** If set, each server's full output is written to a file in this directory, for debugging. */
const logFolder = process.env.PORTAL_TEST_LOGS;

/** The running servers, which are killed if the test run exits early. */
const running = new Set();
process.on("exit", () => {
  for (const child of running) child.kill("SIGKILL");
});

/** Starts Portal and resolves when it answers `/health`. See ServerOptions in servers.d.mts. */
export function startPortal(options = {}) {
  const command = [
    options.node ?? process.execPath,
    ...(options.nodeFlags ?? []),
    mainScript,
    "server",
  ];
  return startServer("portal", options.command ?? command, options);
}

/** Starts etcd from the binary at `options.binary`. */
export function startEtcd(options) {
  return startServer("etcd", [options.binary], options);
}

async function startServer(name, command, options) {
  const folder = options.dataDir ? undefined : mkdtempSync(join(tmpdir(), `${name}-`));
  const dataDir = options.dataDir ?? join(folder, "data");
  const [port, peerPort] = await resolvePorts(options);
  const endpoint = `127.0.0.1:${port}`;
  const clientUrl = `http://${endpoint}`;
  const peerUrl = `http://127.0.0.1:${peerPort}`;
  const args = [
    ...command.slice(1),
    "--name=default",
    `--data-dir=${dataDir}`,
    `--listen-client-urls=${clientUrl}`,
    `--advertise-client-urls=${clientUrl}`,
    `--listen-peer-urls=${peerUrl}`,
    `--initial-advertise-peer-urls=${peerUrl}`,
    `--initial-cluster=default=${peerUrl}`,
    "--log-level=error",
    ...(options.args ?? []),
  ];
  const startedAt = performance.now();
  const server = spawnServer({
    name,
    command: [command[0], ...args],
    env: options.env,
    port,
    peerPort,
    endpoint,
    dataDir,
    folder,
  });
  await server.waitUntilReady(startedAt, options.readyTimeoutMs ?? 120_000);
  return server;
}

/** Spawns `command` and returns a `Server` without waiting for it to be ready. */
export function spawnServer({ command, env, onLine, ...properties }) {
  const child = spawn(command[0], command.slice(1), {
    stdio: ["ignore", "pipe", "pipe"],
    env: { ...process.env, ...env },
  });
  if (onLine) createInterface(child.stderr).on("line", onLine);
  return new Server({ child, ...properties });
}

async function resolvePorts(options) {
  if (options.port !== undefined) return [options.port, options.peerPort];
  return freePorts(2);
}

class Server {
  /** Milliseconds from spawn to the first successful /health response. */
  readyAfterMs = 0;
  #child;
  #folder;
  #output = "";
  #exited;

  constructor({ name, child, port, peerPort, endpoint, dataDir, folder }) {
    this.name = name;
    this.port = port;
    this.peerPort = peerPort;
    this.endpoint = endpoint;
    this.dataDir = dataDir;
    this.#child = child;
    this.#folder = folder;
    running.add(child);
    const keep = (chunk) => {
      if (logFolder) appendFileSync(join(logFolder, `${name}-${child.pid}.log`), chunk);
      this.#output = (this.#output + chunk).slice(-outputKeptBytes);
    };
    child.stdout.on("data", keep);
    child.stderr.on("data", keep);
    this.#exited = new Promise((resolve) => {
      child.on("error", (error) => {
        keep(String(error));
        resolve({ status: 127, signal: null });
      });
      child.on("close", (status, signal) => {
        running.delete(child);
        resolve({ status, signal });
      });
    });
  }

  get pid() {
    return this.#child.pid;
  }

  /** The tail of the process's output. */
  get output() {
    return this.#output;
  }

  /** Resolves to `{ status, signal }` when the process has exited. */
  get exited() {
    return this.#exited;
  }

  async waitUntilReady(startedAt, timeoutMs) {
    let gone;
    this.#exited.then((result) => {
      gone = result;
    });
    while (!(await isHealthy(this.port))) {
      if (gone) {
        this.#removeFolder();
        throw new ServerStartError(this.name, gone, this.#output);
      }
      if (performance.now() - startedAt > timeoutMs) {
        await this.kill();
        this.#removeFolder();
        throw new Error(`${this.name} was not ready after ${timeoutMs} ms:\n${this.#output}`);
      }
      await new Promise((resolve) => setTimeout(resolve, readyPollMs));
    }
    this.readyAfterMs = performance.now() - startedAt;
  }

  /** Sends a signal, such as SIGSTOP or SIGCONT, without waiting. */
  signal(name) {
    this.#child.kill(name);
  }

  /** Kills the process with SIGKILL and keeps its data. */
  async kill() {
    this.#child.kill("SIGKILL");
    return this.#exited;
  }

  /** Sends SIGTERM, and then SIGKILL if the process does not exit in time. Keeps the data. */
  async terminate(patienceMs = 60_000) {
    this.#child.kill("SIGTERM");
    const timer = setTimeout(() => this.#child.kill("SIGKILL"), patienceMs);
    const result = await this.#exited;
    clearTimeout(timer);
    return result;
  }

  /** Terminates the process and deletes its temporary directory. */
  async stop() {
    await this.terminate(10_000);
    this.#removeFolder();
  }

  #removeFolder() {
    if (this.#folder) rmSync(this.#folder, { recursive: true, force: true });
  }
}

/** Thrown when a server exits before it is ready. */
export class ServerStartError extends Error {
  name = "ServerStartError";

  constructor(server, { status, signal }, output) {
    super(`${server} exited before it was ready (${signal ?? `status ${status}`}):\n${output}`);
    this.status = status;
    this.signal = signal;
    this.output = output;
  }
}

/** Requests /health once, and resolves to whether the server answered with status 200. */
export function isHealthy(port) {
  return new Promise((resolve) => {
    const request = get({ host: "127.0.0.1", port, path: "/health", agent: false, timeout: 2_000 });
    request.on("response", (response) => {
      response.resume();
      response.on("end", () => resolve(response.statusCode === 200));
      response.on("error", () => resolve(false));
    });
    request.on("timeout", () => request.destroy());
    request.on("error", () => resolve(false));
  });
}
