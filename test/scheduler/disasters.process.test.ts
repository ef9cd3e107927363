// Runs the whole scheduler as real processes (three members, with agents and Transfers) and
// kills each kind in turn. Workers must keep running or move to another agent, and a slot must
// never run twice at once. To detect that, each instance holds a file lock and records when it
// finds the lock taken.
//
// Set PORTAL_TEST_ETCD to an etcd binary to use etcd members instead.
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, afterEach, beforeAll, expect, test } from "vitest";
import { patienceMs } from "../../src/base/testing/patience.ts";
import type { AgentView, HistoryView, WorkerView } from "../../src/scheduler/commands/api/api.ts";
import { isLong } from "../support/length.ts";
import { type Scheduler, type SchedulerProcess, startScheduler } from "../support/scheduler.mjs";
import { electionFlags, measureStretch } from "../support/stretch.ts";
import { until } from "../support/until.mjs";

const etcdBinary = process.env.PORTAL_TEST_ETCD;
const kind = etcdBinary ? "etcd" : "portal";
/** CI omits the tests whose subject the other files of this directory check on a single member. */
const hasVariations = isLong || etcdBinary !== undefined;
let scheduler: Scheduler;
let marks = "";

beforeAll(async () => {
  const stretch = measureStretch();
  scheduler = await startScheduler({
    memberArguments: electionFlags(stretch),
    leaseTtlMs: 20_000 * Math.min(stretch, 4),
    kinds: [kind, kind, kind],
    agents: hasVariations ? 3 : 2,
    transfers: hasVariations ? 2 : 1,
    ...(etcdBinary && { etcdBinary }),
  });
  marks = join(scheduler.folder, "marks");
});

afterEach(async () => {
  const { workers } = await scheduler.call<{ workers: WorkerView[] }>("GET", "/manage/workers");
  for (const { name } of workers) await scheduler.call("DELETE", `/manage/workers/${name}`);
  await scheduler.until<{ workers: WorkerView[] }>(
    "/manage/workers",
    (list) => list.workers.length === 0,
  );
  expect(readMarks().filter(([what]) => what === "second")).toEqual([]);
});

afterAll(() => scheduler?.stop());

/** A lightweight worker script that takes its slot's lock, records the result and sleeps. */
const lockingScript = [
  'exec 9>>"$MARKS.$PORTAL_WORKER.$PORTAL_SLOT"',
  'flock -n 9 || { echo "second $PORTAL_WORKER $PORTAL_SLOT" >>"$MARKS"; exit 7; }',
  'echo "begun $PORTAL_WORKER $PORTAL_SLOT $PORTAL_FENCING_TOKEN" >>"$MARKS"',
  "exec sleep 100000",
].join("\n");

async function create(taskName: string, count: number, more: object = {}): Promise<WorkerView> {
  const spec = { run: { shell: lockingScript }, environment: { MARKS: marks } };
  const update = { healthyMs: 300 };
  await scheduler.call("POST", "/manage/create", { taskName, count, ...spec, update, ...more });
  return scheduler.running(taskName);
}

function readMarks(): string[][] {
  try {
    const lines = readFileSync(marks, "utf8").trimEnd().split("\n");
    return lines.map((line) => line.split(" "));
  } catch {
    return [];
  }
}

const pidsOf = ({ instances }: WorkerView) => instances.map(({ pid }) => pid as number).sort();
const agentsOf = ({ instances }: WorkerView) => instances.map(({ agent }) => agent as string);

function agentNamed(name: string | undefined): SchedulerProcess {
  return scheduler.agents.find((agent) => agent.name === name) as SchedulerProcess;
}

test.runIf(hasVariations)(
  "one command or one REST call starts three instances, one on each agent",
  async () => {
    const command = ["--", process.execPath, "examples/worker/hello.mjs"];
    const printed = await scheduler.spawnPortal(
      "worker",
      "create",
      "demo",
      "--count",
      "3",
      "--wait",
      ...command,
    );
    expect(printed).toContain("demo is running: 3 of 3 ready");
    expect(await scheduler.spawnPortal("worker", "logs", "demo")).toContain("hello from demo/2");
    const names = scheduler.agents.map(({ name }) => name);
    expect(agentsOf(await scheduler.running("demo")).sort()).toEqual(names);
    expect(agentsOf(await create("again", 3)).sort()).toEqual(names);
  },
);

test("a killed worker restarts on the same agent", async () => {
  const before = await create("one", 1);
  process.kill(pidsOf(before)[0] as number, "SIGKILL");
  const after = await scheduler.running("one", ({ instances }) => instances[0]?.restarts === 1);
  expect(agentsOf(after)).toEqual(agentsOf(before));
  expect(after.instances[0]).toMatchObject({ signal: "SIGKILL" });
});

test.runIf(hasVariations)(
  "an agent that is killed and restarted adopts its workers without restarting them",
  async () => {
    const before = await create("kept", 3);
    const agent = agentNamed(agentsOf(before)[0]);
    await agent.kill();
    agent.start();
    await until(
      () => agent.output,
      () => agent.output.includes("found kept/"),
    );
    expect(pidsOf(await scheduler.running("kept"))).toEqual(pidsOf(before));
  },
);

test("the worker of a dead agent moves to another agent and never runs twice at once", async () => {
  const before = await create("single", 1);
  const agent = agentNamed(agentsOf(before)[0]);
  await agent.kill();
  const after = await scheduler.running(
    "single",
    (worker) => agentsOf(worker)[0] !== agent.name && pidsOf(worker)[0] !== pidsOf(before)[0],
  );
  expect(scheduler.agents.map(({ name }) => name)).toContain(agentsOf(after)[0]);
  const tokens = readMarks().flatMap(([, name, , token]) => (name === "single" ? [token] : []));
  expect(tokens).toHaveLength(2);
  expect(Number(tokens[1])).toBeGreaterThan(Number(tokens[0]));
  agent.start();
  await allAgentsReady();
});

test("workers keep running and can be scaled after the Raft leader is killed", async () => {
  const before = await create("calm", 3);
  const leader = await scheduler.cluster.leader();
  await leader.kill();
  await scheduler.spawnPortal("worker", "scale", "calm", "4", "--wait");
  const after = await scheduler.running("calm", ({ wanted }) => wanted === 4);
  expect(pidsOf(after)).toEqual(expect.arrayContaining(pidsOf(before)));
  await leader.start();
});

test.runIf(hasVariations)("another Transfer serves requests when one is killed", async () => {
  const before = await create("served", 2);
  const [first, second] = scheduler.transfers as [Transfer, Transfer];
  await first.kill();
  const path = "/manage/workers/served";
  const seen = await scheduler.call("GET", path, undefined, { transfer: second });
  expect(pidsOf(seen)).toEqual(pidsOf(before));
  await scheduler.call("POST", `${path}/scale`, { count: 3 });
  await scheduler.running("served", ({ wanted }) => wanted === 3);
  first.start();
  await scheduler.waitUntilServing(first);
});

type Transfer = Scheduler["transfers"][number];

test("another planner takes over when the planning agent is killed", async () => {
  await create("planned", 2);
  const planner = await scheduler.planner();
  expect(scheduler.agents).toContain(planner);
  await planner.kill();
  await scheduler.call("POST", "/manage/workers/planned/scale", { count: 4 });
  const next = await scheduler.planner();
  expect(next).not.toBe(planner);
  planner.start();
  await scheduler.running("planned", ({ wanted }) => wanted === 4);
  await allAgentsReady();
});

test.runIf(hasVariations)(
  "a failing version is rolled back after replacing at most one instance",
  async () => {
    const update = { healthyMs: 300, deadlineMs: patienceMs };
    const restart = { attempts: 1, minDelayMs: 50 };
    await create("web", 3, { update, restart });
    // Only a version whose deployment succeeded can be the target of a rollback.
    const before = await scheduler.running("web", (web) => web.deployment?.state === "succeeded");
    const bad = { run: { shell: "echo cannot; exit 3" }, count: 3, update, restart };
    await scheduler.call("PUT", "/manage/workers/web", bad);
    const after = await scheduler.running("web", ({ generation }) => generation === 3);
    expect(after.spec.run).toEqual(before.spec.run);
    const kept = pidsOf(after).filter((pid) => pidsOf(before).includes(pid));
    expect(kept.length).toBeGreaterThanOrEqual(2);
    const history = await scheduler.call<HistoryView>("GET", "/manage/workers/web/history");
    expect(history.generations.map(({ generation }) => generation)).toEqual([3, 2, 1]);
  },
);

test.runIf(hasVariations)(
  "a drained agent's instances move to other agents, and it is ready again when the drain ends",
  async () => {
    const before = await create("moved", 3);
    const [name] = agentsOf(before) as [string];
    await scheduler.spawnPortal("agents", "drain", name, "--reason", "new disk");
    const drained = await agentState(name, "drained");
    expect(drained.drain?.reason).toBe("new disk");
    expect(agentsOf(await scheduler.running("moved"))).not.toContain(name);
    await scheduler.spawnPortal("agents", "drain", name, "--off");
    await agentState(name, "ready");
  },
);

function agentState(name: string, state: AgentView["state"]): Promise<AgentView> {
  return scheduler.until<AgentView>(`/manage/agents/${name}`, (agent) => agent.state === state);
}

async function allAgentsReady(): Promise<void> {
  for (const { name } of scheduler.agents) await agentState(name, "ready");
}
