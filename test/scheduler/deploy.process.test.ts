// Deploys a web server with the command line to two agents that have separate data directories,
// while clients keep sending requests to its stable address. No request may fail.

import { cpSync, rmSync, writeFileSync } from "node:fs";
import { Agent, get } from "node:http";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import { afterAll, beforeAll, expect, test } from "vitest";
import { patienceMs } from "../../src/base/testing/patience.ts";
import type { WorkerView } from "../../src/scheduler/commands/api/api.ts";
import { freePorts } from "../support/free-ports.mjs";
import { type Scheduler, startSmallScheduler } from "../support/scheduler.mjs";
import { measureStretch } from "../support/stretch.ts";

let scheduler: Scheduler;

beforeAll(async () => {
  const leaseTtlMs = 10_000 * Math.min(measureStretch(), 4);
  scheduler = await startSmallScheduler({ agents: 2, transfers: 2, agentsPlan: false, leaseTtlMs });
});
afterAll(() => scheduler?.stop());

/** Runs `portal worker deploy` on a copy of the example, which is deleted afterwards. */
async function deploy(versionFile: string, ...words: string[]): Promise<string> {
  const app = join(scheduler.folder, "app");
  cpSync(join(import.meta.dirname, "../../examples/app"), app, { recursive: true });
  writeFileSync(join(app, "version.js"), versionFile);
  try {
    return await scheduler.spawnPortal("worker", "deploy", "web", app, ...words);
  } finally {
    rmSync(app, { recursive: true });
  }
}

const version = (name: string) => `export const version = "${name}";`;

/** Returns code that lets only one instance start while the file `gate` exists. */
const holdAllButFirst = (gate: string) => `
  import { existsSync, mkdirSync } from "node:fs";
  import { setTimeout } from "node:timers/promises";
  const gate = ${JSON.stringify(gate)};
  try {
    mkdirSync(gate + ".first");
  } catch {
    while (existsSync(gate)) await setTimeout(50);
  }`;

/** Resolves to the version that answered, or to a description of the failure. */
function ask(port: number, agent: Agent | false): Promise<string> {
  return new Promise<string>((resolve, reject) => {
    const signal = AbortSignal.timeout(patienceMs);
    get({ host: "127.0.0.1", port, agent, signal }, (response) => resolve(text(response))).on(
      "error",
      reject,
    );
  }).then((body) => /^hello from version (\w+)\n$/.exec(body)?.[1] ?? `body: ${body}`, String);
}

/**
 * Sends requests from clients with and without keep-alive, and collects the distinct answers. The
 * clients share no pool, because any HTTP server may close a spare connection just as it is reused.
 */
function startLoad(port: number) {
  const answers = new Set<string>();
  const pools = [new Agent({ keepAlive: true }), new Agent({ keepAlive: true })];
  let isStopped = false;
  const clients = [...pools, false as const].map(async (agent) => {
    for (; !isStopped; await sleep(20)) answers.add(await ask(port, agent));
  });
  return {
    answers,
    async [Symbol.asyncDispose]() {
      isStopped = true;
      await Promise.all(clients);
      for (const pool of pools) pool.destroy();
    },
  };
}

test("new code, broken code and a rollback lose no request, even if an agent and the planner die", async () => {
  const [port = 0] = await freePorts(1);
  const flags = ["--count", "2", "--port", `${port}`, "--check", "/health"];
  const timing = ["update.healthyMs=0", "update.deadlineMs=10m"];
  await deploy(version("one"), ...flags, ...timing, "--", "node", "server.js");
  const first = await scheduler.running("web", ({ addresses = [] }) =>
    addresses.some(({ state }) => state === "standby"),
  );
  expect(new Set(first.instances.map(({ agent }) => agent)).size).toBe(2);
  await using load = startLoad(port);
  await expect.poll(() => [...load.answers]).toEqual(["one"]);

  // Both agents share this machine, so one of them listens. Its death would close the clients'
  // connections, so the test kills the other.
  const standby = first.addresses?.find(({ state }) => state === "standby")?.agent;
  const agent = scheduler.agents.find(({ name }) => name === standby);
  const gate = join(scheduler.folder, "gate");
  writeFileSync(gate, "");
  const update = deploy(version("two") + holdAllButFirst(gate));
  await scheduler.until<WorkerView>("/manage/workers/web", ({ instances }) =>
    instances.some(({ generation, ready }) => generation === 2 && ready),
  );
  await Promise.all([agent?.kill(), scheduler.deposePlanner()]);
  const halfway = await scheduler.call("GET", "/manage/workers/web");
  expect(halfway.deployment).toMatchObject({ generation: 2, state: "rolling" });
  rmSync(gate);
  expect(await update).toContain("web is running: 2 of 2 ready");
  expect([await ask(port, false), [...load.answers]]).toEqual(["two", ["one", "two"]]);

  // If the dead agent had only a new instance, the update has succeeded before its lease expired.
  // That instance still counts as ready, and would be replaced during the next step.
  await scheduler.running("web", ({ instances }) => instances.every((it) => it.agent !== standby));
  await scheduler.until(
    "/manage/agents",
    ({ agents }) => agents.filter(({ state }) => state === "ready").length === 1,
  );
  agent?.start();
  await scheduler.until(
    "/manage/agents",
    ({ agents }) => agents.filter(({ state }) => state === "ready").length === 2,
  );
  const pids = (worker: WorkerView) => worker.instances.map(({ pid }) => pid);
  const serving = pids(await scheduler.running("web"));
  const broken = `${version("three")} throw new Error("broken on purpose");`;
  await expect(deploy(broken)).rejects.toThrow(
    /exited with status 1:.*web was rolled back: .*exited with code 1.*broken on purpose/s,
  );
  expect(pids(await scheduler.call("GET", "/manage/workers/web"))).toEqual(serving);

  await scheduler.spawnPortal("worker", "rollback", "web", "--wait");
  expect([await ask(port, false), [...load.answers]]).toEqual(["one", ["one", "two"]]);
});
