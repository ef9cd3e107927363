// Runs the scheduler as in production, with members, agents and Transfers as real processes on free
// ports. Each process can be killed and restarted. Only the processes started here, including their
// workers, are ever stopped.

import { mkdtempSync } from "node:fs";
import { rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { root, run } from "../../tools/support.mjs";
import { startCluster } from "./cluster.mjs";
import { freePorts } from "./free-ports.mjs";
import { mainScript, spawnServer } from "./servers.mjs";
import { until } from "./until.mjs";

const patienceMs = 180_000;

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
    await this.until("/manage/agents", (view) => view.agents.length === agents);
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
        return !(last instanceof Error) && isDone(last);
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

  /**
   * Runs the `portal` CLI against this cluster. Resolves to its output, and rejects if it fails.
   */
  async portal(...words) {
    const at = words.includes("--") ? words.indexOf("--") : words.length;
    const endpoints = ["--endpoints", this.cluster.endpoints.join(",")];
    const args = [
      mainScript,
      ...words.slice(0, at),
      ...endpoints,
      `--command-timeout=${patienceMs}ms`,
      ...words.slice(at),
    ];
    const { status, output } = await run(process.execPath, args, { capture: true, cwd: root });
    if (status === 0) return output;
    throw new Error(`portal ${words.join(" ")} exited with status ${status}:\n${output}`);
  }

  /** Resolves to the agent or Transfer that is the current planner. */
  async planner() {
    let found;
    await until("no planner was elected", async () => {
      const [name] = await this.#candidates();
      found = this.parts.find(
        (part) => part.isRunning && name?.endsWith(part.port ? `:${part.port}` : ` ${part.name}`),
      );
      return found !== undefined;
    });
    return found;
  }

  /**
   * Returns the planner candidates with the leader first, or none if the member does not answer.
   */
  async #candidates() {
    const [member] = this.cluster.running;
    const [key, rangeEnd] = ["scheduler/planner/", "scheduler/planner0"].map((t) => Buffer.from(t));
    const { kvs } = await member.client.call("range", { key, rangeEnd }).catch(() => ({ kvs: [] }));
    const sorted = kvs.sort((a, b) => Number(a.createRevision) - Number(b.createRevision));
    return sorted.map(({ value }) => Buffer.from(value).toString());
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
    await this.#server?.terminate(20_000);
  }
}
