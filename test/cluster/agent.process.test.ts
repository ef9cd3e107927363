// Kills and pauses real agent and member processes. Workers may outlive their agent for a while,
// but they must be dead when the agent's lease expires, because another agent may then run them.

import { type ChildProcess, spawn } from "node:child_process";
import { mkdtempSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { expect, test, vi } from "vitest";
import { patienceMs } from "../../src/base/testing/patience.ts";
import { Client, compare, op } from "../../src/client/index.ts";
import { groupMembers } from "../../src/io/testing/group-members.ts";
import { keys } from "../../src/scheduler/shared/model/keys.ts";
import type { StateRecord } from "../../src/scheduler/shared/model/records.ts";
import {
  type WorkerSpecInput,
  workerSpecSchema,
} from "../../src/scheduler/shared/model/worker-spec.ts";
import { removeFolder } from "../support/remove-folder.ts";
import { portalScript, type Server, startPortal } from "../support/servers.mjs";

/**
 * Workers are killed a twentieth of the TTL before the lease expires. This TTL leaves a busy machine
 * two seconds for that, and the tests wait for it at the same time.
 */
const leaseTtlMs = 40_000;
/** Each poll calls the member or reads the whole process table. */
const patience = { timeout: patienceMs, interval: 100 };

test.concurrent("workers survive when their agent is killed, and the next agent adopts them", async () => {
  await using machine = await startMachine();
  const { client } = machine;
  const first = startAgent(machine, 60_000);
  await assign(machine, "demo", "0");
  await assign(machine, "demo", "1");
  const pids = [await pidOf(machine, "demo", "0"), await pidOf(machine, "demo", "1")];
  await signalAndWait(first, "SIGKILL");
  const second = startAgent(machine, 60_000);
  await vi.waitFor(() => expect(second.text()).toContain("found demo/1 running"), patience);
  expect(await areAlive(pids)).toEqual([true, true]);
  expect([await pidOf(machine, "demo", "0"), await pidOf(machine, "demo", "1")]).toEqual(pids);
  await client.put(keys.order("one", "demo", "0"), JSON.stringify({ ...demo("0"), stop: true }));
  await vi.waitFor(
    async () => expect(await client.get(keys.claim("demo", "0"))).toBeUndefined(),
    patience,
  );
  expect(await areAlive(pids)).toEqual([false, true]);
  await signalAndWait(second, "SIGINT");
  expect(await areAlive(pids)).toEqual([false, false]);
  expect(await client.get(keys.agent("one"))).toBeUndefined();
});

test.concurrent.each([
  ["is killed", "SIGKILL"],
  ["is paused", "SIGSTOP"],
] as const)(
  "an agent that %s leaves no worker running when its lease expires",
  async (_, signal) => {
    await using machine = await startMachine();
    const { client } = machine;
    const { child } = startAgent(machine);
    await assign(machine, "demo", "0", ignoresSigterm);
    const pid = await pidOf(machine, "demo", "0");
    const key = keys.agent("one");
    const { revision } = await client.getAll(key);
    child.kill(signal);
    for await (const event of client.watch(key, { startRevision: revision + 1 })) {
      if (event.type === "delete") break;
    }
    expect(await isAlive(pid)).toBe(false);
  },
);

test.concurrent("an agent that cannot reach its cluster stops its workers before its lease expires, and restarts them later", async () => {
  await using machine = await startMachine();
  const { server } = machine;
  const agent = startAgent(machine);
  await assign(machine, "demo", "0", ignoresSigterm);
  const pid = await pidOf(machine, "demo", "0");
  server.signal("SIGSTOP");
  // The lease was last renewed before the server was paused, so it expires within this time.
  await sleep(leaseTtlMs);
  expect(await isAlive(pid)).toBe(false);
  server.signal("SIGCONT");
  await vi.waitFor(async () => expect(await pidOf(machine, "demo", "0")).not.toBe(pid), patience);
  expect(agent.text()).toContain("the cluster is unreachable");
});

/** A shell script that ignores SIGTERM and has a child process. */
const ignoresSigterm = "trap '' TERM; sleep 1000 & while true; do sleep 1; done";

interface Agent {
  readonly child: ChildProcess;
  readonly text: () => string;
}

interface Machine extends AsyncDisposable {
  readonly server: Server;
  readonly client: Client;
  readonly folder: string;
  readonly agents: ChildProcess[];
  readonly workerPids: number[];
}

/** Starts a member for one test. Disposal also ends the test's agents and workers. */
async function startMachine(): Promise<Machine> {
  const server = await startPortal();
  return {
    server,
    client: new Client({ endpoints: server.endpoint, timeoutMs: patienceMs }),
    folder: mkdtempSync(join(tmpdir(), "portal-agent-")),
    agents: [],
    workerPids: [],
    async [Symbol.asyncDispose](this: Machine) {
      for (const agent of this.agents) agent.kill("SIGKILL");
      for (const pid of this.workerPids) if (await isAlive(pid)) process.kill(-pid, "SIGKILL");
      await this.client.close();
      await server.stop();
      await removeFolder(this.folder);
    },
  };
}

function startAgent({ server, folder, agents }: Machine, ttlMs = leaseTtlMs): Agent {
  // The tests write the orders directly. A planner would delete them, so it is disabled.
  const flags = [
    "--no-plan",
    "--endpoints",
    server.endpoint,
    "--name",
    "one",
    "--data-dir",
    folder,
  ];
  const child = spawn(process.execPath, [
    portalScript,
    "agent",
    ...flags,
    "--lease-ttl",
    `${ttlMs}ms`,
  ]);
  agents.push(child);
  let text = "";
  for (const stream of [child.stdout, child.stderr]) {
    stream.on("data", (chunk) => {
      text += chunk;
    });
  }
  return { child, text: () => text };
}

async function signalAndWait({ child }: Agent, signal: NodeJS.Signals): Promise<void> {
  const closed = new Promise((resolve) => child.on("exit", resolve));
  child.kill(signal);
  await closed;
}

function demo(slot: string, shell = "sleep 1000") {
  const spec: WorkerSpecInput = { name: "demo", run: { shell } };
  return { worker: "demo", slot, generation: 1, spec: workerSpecSchema.parse(spec) };
}

/** Assigns a slot to the agent by writing a claim and an order, as the planner does. */
async function assign(
  { client }: Machine,
  worker: string,
  slot: string,
  shell?: string,
): Promise<void> {
  const claim = keys.claim(worker, slot);
  const result = await client
    .txn()
    .when(compare.missing(claim))
    .do(
      op.put(claim, JSON.stringify({ agent: "one" })),
      op.put(keys.order("one", worker, slot), JSON.stringify(demo(slot, shell))),
    )
    .commit();
  expect(result.succeeded).toBe(true);
}

async function pidOf(
  { client, workerPids }: Machine,
  worker: string,
  slot: string,
): Promise<number> {
  return vi.waitFor(async () => {
    const text = (await client.get(keys.state("one", worker, slot)))?.text;
    const { pid, phase } = JSON.parse(text ?? "{}") as StateRecord;
    expect(phase).toBe("running");
    workerPids.push(pid as number);
    return pid as number;
  }, patience);
}

/** Reports whether the process group has a member that is not a zombie. */
function isAlive(pid: number): Promise<boolean> {
  return groupMembers(pid).then(({ length }) => length > 0);
}

function areAlive(pids: readonly number[]): Promise<boolean[]> {
  return Promise.all(pids.map(isAlive));
}
