// Runs the scheduler as in production, with members, agents and Transfers as real processes on free
// ports. Each process can be killed and restarted. Only the processes started here, including their
// workers, are ever stopped.

import { mkdtempSync } from "node:fs";
import { rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { root, run } from "../../tools/support.mjs";
import { startCluster } from "./cluster.mjs";
import { freePorts } from "./free-ports.mjs";
import { mainScript, spawnServer } from "./servers.mjs";
import { patienceMs, until } from "./until.mjs";

/** Each poll makes a Transfer read the scheduler's whole state, so frequent ones slow the test down. */
const pollPauseMs = 150;

/** Resolves when every agent has registered and every Transfer answers. See SchedulerOptions in scheduler.d.mts. */
export async function startScheduler(options = {}) {
  const { kinds = ["portal", "portal", "portal"], etcdBinary, memberArguments = [] } = options;
  const [command, args] = [
    options.portalCommand ?? [process.execPath, mainScript],
    memberArguments,
  ];
  const portalCommand = [...command, "server"];
  const cluster = await startCluster({ kinds, etcdBinary, portalCommand, args, hasProxies: false });
  const scheduler = new Scheduler(cluster, { ...options, command });
  try {
    await scheduler.start();
  } catch (error) {
    await scheduler.stop();
    throw error;
  }
  return scheduler;
}

/** By default, starts one process of each kind, with a lease that no load can make expire. */
export function startSmallScheduler(options = {}) {
  const member = { kinds: ["portal"], memberArguments: ["--unsafe-no-fsync"] };
  return startScheduler({ ...member, agents: 1, transfers: 1, leaseTtlMs: 300_000, ...options });
}

class Scheduler {
  agents = [];
  transfers = [];
  folder = mkdtempSync(join(tmpdir(), "portal-scheduler-"));
  #options;

  constructor(cluster, options) {
    this.cluster = cluster;
    this.#options = options;
  }

  async start() {
    const { agents = 3, transfers = 2, leaseTtlMs = 20_000, command } = this.#options;
    const { agentsPlan = true } = this.#options;
    const endpoints = ["--endpoints", this.cluster.endpoints.join(",")];
    for (let at = 1; at <= agents; at += 1) {
      const name = `agent-${at}`;
      const words = ["agent", "--name", name, "--data-dir", join(this.folder, name)];
      const more = ["--lease-ttl", `${leaseTtlMs}ms`, "--stop-workers"];
      if (!agentsPlan) more.push("--no-plan");
      this.agents.push(new SchedulerProcess(name, [...command, ...words, ...more, ...endpoints]));
    }
    for (const port of await freePorts(transfers)) {
      const listen = ["--listen", `127.0.0.1:${port}`];
      const part = new SchedulerProcess(`transfer-${port}`, [
        ...command,
        "transfer",
        ...listen,
        ...endpoints,
      ]);
      this.transfers.push(Object.assign(part, { port, url: `http://127.0.0.1:${port}` }));
    }
    // Start the agents first, so that they precede the Transfers in the planner election.
    for (const agent of this.agents) agent.start();
    await until(
      () => this.agents.map(({ output }) => output).join("\n"),
      async () => (await this.#candidates()).length === (agentsPlan ? agents : 0),
    );
    for (const transfer of this.transfers) transfer.start();
    await Promise.all(this.transfers.map((transfer) => this.waitUntilServing(transfer)));
    await until(
      "an agent has not registered",
      async () => (await this.#read("scheduler/agents")).length === agents,
    );
  }

  get parts() {
    return [...this.agents, ...this.transfers];
  }

  /** Resolves when the Transfer answers requests, and rejects if it has exited. */
  async waitUntilServing(transfer) {
    const isThere = () => fetch(`${transfer.url}/manage/workers`).then(({ ok }) => ok);
    const explain = () => `${transfer.name} does not answer: ${transfer.output}`;
    await until(explain, async () => {
      if (!transfer.isRunning) throw new Error(explain());
      return isThere().catch(() => false);
    });
  }

  /**
   * Makes a REST call, by default to the first running Transfer. If the status is not 2xx, rejects
   * with the status and the response body.
   */
  async call(
    method,
    path,
    body,
    { transfer = this.transfers.find((part) => part.isRunning) } = {},
  ) {
    const response = await fetch(`${transfer.url}${path}`, {
      method,
      ...(body && {
        headers: { "content-type": "application/json" },
        body: JSON.stringify(body),
      }),
      signal: AbortSignal.timeout(patienceMs),
    });
    const text = await response.text();
    if (!response.ok) throw new Error(`${method} ${path}: ${response.status} ${text}`);
    return text === "" ? undefined : JSON.parse(text);
  }

  /**
   * Polls `path` until `isDone` accepts the response, and resolves to it. Failed requests are
   * retried, because the cluster may have no leader for a while.
   */
  async until(path, isDone, timeoutMs = patienceMs) {
    let last;
    await until(
      () =>
        `${path} did not reach the expected state: ${last?.stack ?? JSON.stringify(last, null, 1)}`,
      async () => {
        last = await this.call("GET", path).catch((error) => error);
        return (!(last instanceof Error) && isDone(last)) || sleep(pollPauseMs, false);
      },
      timeoutMs,
    );
    return last;
  }

  /** Resolves to the worker once all instances of its latest generation are ready. */
  running(name, isDone = () => true) {
    const isRunning = (worker) =>
      worker.status === "running" && worker.ready === worker.wanted && isDone(worker);
    return this.until(`/manage/workers/${name}`, isRunning);
  }

  /** Runs a `portal` command in this process. Resolves to its output, and rejects if it fails. */
  portal(...words) {
    return this.#runCommand(words, async (args) => {
      const { runCommandLine } = await import("../../src/cli/cli.ts");
      const { testIo } = await import("../../src/cli/testing/test-io.ts");
      const { io, out } = testIo();
      return { status: await runCommandLine(args, { ...io, stderr: io.stdout }), output: out() };
    });
  }

  /** Like `portal`, but in a new process. Four calls cost as much as loading the commands here. */
  spawnPortal(...words) {
    return this.#runCommand(words, (args) =>
      run(process.execPath, [mainScript, ...args], { capture: true, cwd: root }),
    );
  }

  async #runCommand(words, execute) {
    const at = words.includes("--") ? words.indexOf("--") : words.length;
    const flags = [`--endpoints=${this.cluster.endpoints}`, `--command-timeout=${patienceMs}ms`];
    const { status, output } = await execute(words.toSpliced(at, 0, ...flags));
    if (status === 0) return output;
    throw new Error(`portal ${words.join(" ")} exited with status ${status}:\n${output}`);
  }

  /** Resolves to the agent or Transfer that is the current planner. */
  async planner() {
    let found;
    await until("no planner was elected", async () => {
      const [leader] = await this.#candidates();
      const name = leader && Buffer.from(leader.value).toString();
      found = this.parts.find(
        (part) => part.isRunning && name?.endsWith(part.port ? `:${part.port}` : ` ${part.name}`),
      );
      return found !== undefined;
    });
    return found;
  }

  /** Kills the planner and revokes its lease, so that its successor need not wait for the expiry. */
  async deposePlanner() {
    const planner = await this.planner();
    const [{ lease }] = await this.#candidates();
    await planner.kill();
    await this.cluster.running[0].client.call("leaseRevoke", { ID: lease });
  }

  /** Returns the keys of the planner election, with the leader's first. */
  #candidates() {
    return this.#read("scheduler/planner");
  }

  /** Returns the keys below `parent`, oldest first, or none if the member does not answer. */
  async #read(parent) {
    const [member] = this.cluster.running;
    const [key, rangeEnd] = [Buffer.from(`${parent}/`), Buffer.from(`${parent}0`)];
    const { kvs } = await member.client.call("range", { key, rangeEnd }).catch(() => ({ kvs: [] }));
    return kvs.sort((a, b) => Number(a.createRevision) - Number(b.createRevision));
  }

  /** Stops everything. The agents go first, because they need the cluster to stop their workers. */
  async stop() {
    await Promise.all(this.agents.map((agent) => agent.end()));
    await Promise.all(this.transfers.map((transfer) => transfer.end()));
    await this.cluster.stop();
    await rm(this.folder, { recursive: true, force: true, maxRetries: 10 });
  }
}

/** An agent or Transfer process that can be killed and restarted. */
class SchedulerProcess {
  #command;
  #server;

  constructor(name, command) {
    this.name = name;
    this.#command = command;
  }

  get isRunning() {
    return this.#server !== undefined;
  }

  get pid() {
    return this.#server?.pid;
  }

  /** The tail of the most recent process's output. */
  output = "";

  start() {
    const server = spawnServer({ name: this.name, command: this.#command });
    this.#server = server;
    Object.defineProperty(this, "output", { get: () => server.output, configurable: true });
    server.exited.then(() => {
      if (this.#server === server) this.#server = undefined;
    });
  }

  /** Kills the process with SIGKILL. */
  async kill() {
    const server = this.#server;
    this.#server = undefined;
    await server?.kill();
  }

  async end() {
    await this.#server?.terminate();
  }
}
