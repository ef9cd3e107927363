// Kills and pauses real agent and member processes. Workers may outlive their agent for a while,
// but they must be dead when the agent's lease expires, because another agent may then run them.

import { type ChildProcess, spawn } from "node:child_process";
import { mkdtempSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, afterEach, beforeAll, expect, test, vi } from "vitest";
import { patience, patienceMs } from "../../src/base/testing/patience.ts";
import { Client, compare, op } from "../../src/client/index.ts";
import { groupMembers } from "../../src/io/testing/group-members.ts";
import { keys, prefixes } from "../../src/scheduler/shared/model/keys.ts";
import type { StateRecord } from "../../src/scheduler/shared/model/records.ts";
import {
  type WorkerSpecInput,
  workerSpecSchema,
} from "../../src/scheduler/shared/model/worker-spec.ts";
import { removeFolder } from "../support/remove-folder.ts";
import { portalScript, type Server, startPortal } from "../support/servers.mjs";
import { measureStretch } from "../support/stretch.ts";

const root = mkdtempSync(join(tmpdir(), "portal-agent-"));
const leaseTtlMs = 6_000 * measureStretch();
const running = new Set<ChildProcess>();
let server: Server;
let client: Client;
let folders = 0;

beforeAll(async () => {
  server = await startPortal();
  client = new Client({ endpoints: server.endpoint, timeoutMs: patienceMs });
});

afterEach(async () => {
  // Each agent's guard process kills the remaining workers and then exits.
  for (const agent of running) agent.kill("SIGKILL");
  await client.delete({ prefix: prefixes.all });
  await vi.waitFor(async () => expect(await areAlive(workers)).not.toContain(true), patience);
});

afterAll(async () => {
  await client.close();
  await server.stop();
  await removeFolder(root);
});

test("workers survive when their agent is killed, and the next agent adopts them", async () => {
  const folder = newFolder();
  const first = startAgent(folder, 60_000);
  await assign("demo", "0");
  await assign("demo", "1");
  const pids = [await pidOf("demo", "0"), await pidOf("demo", "1")];
  await signalAndWait(first, "SIGKILL");
  const second = startAgent(folder, 60_000);
  await vi.waitFor(() => expect(second.text()).toContain("found demo/1 running"), patience);
  expect(await areAlive(pids)).toEqual([true, true]);
  expect([await pidOf("demo", "0"), await pidOf("demo", "1")]).toEqual(pids);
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

test.each([
  ["is killed", "SIGKILL"],
  ["is paused", "SIGSTOP"],
] as const)(
  "an agent that %s leaves no worker running when its lease expires",
  async (_, signal) => {
    const { child } = startAgent(newFolder());
    await assign("demo", "0", ignoresSigterm);
    const pid = await pidOf("demo", "0");
    const key = keys.agent("one");
    const { revision } = await client.getAll(key);
    child.kill(signal);
    for await (const event of client.watch(key, { startRevision: revision + 1 })) {
      if (event.type === "delete") break;
    }
    expect(await isAlive(pid)).toBe(false);
  },
);

test("an agent that cannot reach its cluster stops its workers before its lease expires, and restarts them later", async () => {
  const agent = startAgent(newFolder());
  await assign("demo", "0", ignoresSigterm);
  const pid = await pidOf("demo", "0");
  server.signal("SIGSTOP");
  const stoppedAtMs = performance.now();
  await vi.waitFor(async () => expect(await isAlive(pid)).toBe(false), patience);
  // The lease was last renewed before the server was paused, so it expires within this time.
  expect(performance.now() - stoppedAtMs).toBeLessThan(leaseTtlMs);
  server.signal("SIGCONT");
  await vi.waitFor(async () => expect(await pidOf("demo", "0")).not.toBe(pid), patience);
  expect(agent.text()).toContain("the cluster is unreachable");
});

/** A shell script that ignores SIGTERM and has a child process. */
const ignoresSigterm = "trap '' TERM; sleep 1000 & while true; do sleep 1; done";

interface Agent {
  readonly child: ChildProcess;
  readonly text: () => string;
}

const workers: number[] = [];

function newFolder(): string {
  return join(root, String(folders++));
}

function startAgent(folder: string, ttlMs = leaseTtlMs): Agent {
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
  running.add(child);
  child.on("close", () => running.delete(child));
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
async function assign(worker: string, slot: string, shell?: string): Promise<void> {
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

async function pidOf(worker: string, slot: string): Promise<number> {
  return vi.waitFor(async () => {
    const text = (await client.get(keys.state("one", worker, slot)))?.text;
    const { pid, phase } = JSON.parse(text ?? "{}") as StateRecord;
    expect(phase).toBe("running");
    workers.push(pid as number);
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
