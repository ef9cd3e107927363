// Tests how a real agent and planner start processes on kept data, against an in-memory store.

import { execFileSync } from "node:child_process";
import * as fs from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, test } from "vitest";
import { ignoreStalls } from "../../../../test/support/ignore-stalls.ts";
import { silentLogger } from "../../../base/log/logger.ts";
import { tarOf } from "../../../io/archive/testing/archives.ts";
import { systemClock } from "../../../io/time/clock.ts";
import { workerView } from "../../commands/view/worker-view.ts";
import { readClusterState } from "../../planner/state/cluster-state.ts";
import { specOf, type TestSpec } from "../../planner/testing/plan-world.ts";
import { storeArtifact } from "../../shared/artifacts/stored-artifacts.ts";
import { applyWorkers } from "../../shared/changes/apply-workers.ts";
import type { Author } from "../../shared/changes/worker-changes.ts";
import { MemoryStore } from "../../shared/store/testing/memory-store.ts";
import type { Agent } from "../agent.ts";
import { openAgent } from "../open-agent.ts";

ignoreStalls();

let root: string;
let memory: MemoryStore;
let author: Author;
let agent: Agent;

async function startAgent(): Promise<void> {
  const options = { name: "one", version: "1", labels: {}, endpoints: "", leaseTtlMs: 300_000 };
  const resources = { reserveCpu: 0, reserveMemoryBytes: 0, environment: process.env };
  agent = await openAgent(
    { ...options, ...resources, plans: true, dataFolder: join(root, "agent") },
    { store: memory.client(), log: silentLogger },
  );
  await agent.registered;
}

beforeEach(async () => {
  root = fs.mkdtempSync(join(tmpdir(), "portal-release-data-"));
  memory = new MemoryStore(systemClock);
  author = { store: memory.client(), by: "anna", now: Date.now, events: { write: async () => {} } };
  await startAgent();
});
afterEach(async () => {
  await agent.end("stop-workers");
  fs.rmSync(root, { recursive: true, force: true });
});

/** A view parses the whole state. */
const slowly = { interval: 100 };
const view = async (name = "web") =>
  workerView(await readClusterState(author.store), name, Date.now());
const read = (path: string) => fs.readFileSync(join(root, path), "utf8");
const problems = async () => (await view())?.problems.join();

async function deploy(shell: string, more: Partial<TestSpec> = {}): Promise<void> {
  const { sha256 } = await storeArtifact(author.store, tarOf([{ path: "run", content: shell }]));
  const settings = { keep: ["uploads", "orders.txt"], update: { healthyMs: 0 } };
  const run = { command: ["sh", "run", root] };
  const spec = specOf({ name: "web", run, artifact: { sha256 }, ...settings, ...more });
  await applyWorkers(author, [{ spec }]);
}

const settled = (generation: number, state = "succeeded") =>
  expect.poll(view, slowly).toMatchObject({ status: "running", deployment: { generation, state } });

describe.skipIf(process.platform === "win32")("kept data", () => {
  const countStarts = "echo start >> orders.txt; exec sleep 1000";
  const orders = "agent/kept/web/orders.txt+/orders.txt";
  const unmount = () => {
    fs.renameSync(join(root, "agent/kept"), join(root, "volume"));
    fs.mkdirSync(join(root, "agent/kept"));
  };

  test("that is missing stops no process, prevents every start, and needs no command afterwards", async () => {
    await deploy(countStarts);
    await settled(1);
    await expect.poll(() => read(orders)).toBe("start\n");
    const [{ pid = 0 } = {}] = (await view())?.instances ?? [];
    await agent.end("leave-workers");
    unmount();
    await startAgent();
    await expect.poll(problems).toContain("(orders.txt, uploads) is missing");
    await expect.poll(view, slowly).toMatchObject({ instances: [{ pid, ready: true }] });

    process.kill(pid, "SIGKILL");
    const blocked = { instances: [{ phase: "starting", isBlocked: true }] };
    await expect.poll(view, slowly).toMatchObject(blocked);
    await deploy("touch $1/ran", { name: "job", kind: "job", dataOf: "web", keep: [] });
    await expect
      .poll(async () => JSON.stringify(await view("job")))
      .toMatch(/"job\/0: Cannot start: .*is missing/);
    await agent.end("stop-workers");
    await startAgent();
    await expect.poll(view, slowly).toMatchObject(blocked);
    expect(fs.readdirSync(join(root, "agent/kept"))).toEqual([]);
    expect(fs.existsSync(join(root, "ran"))).toBe(false);

    fs.renameSync(join(root, "volume"), join(root, "agent/kept"));
    await expect.poll(view, slowly).toMatchObject({ status: "running", problems: [] });
    await expect.poll(() => read(orders)).toBe("start\nstart\n");
  });

  test("that is missing refuses an update, and the process keeps running", async () => {
    await deploy(countStarts);
    await settled(1);
    const [{ pid } = {}] = (await view())?.instances ?? [];
    unmount();
    await deploy("exec sleep 1000");
    await expect.poll(view, slowly).toMatchObject({
      deployment: { state: "rolled-back", message: expect.stringContaining("is missing") },
      instances: [{ pid }],
    });
  });

  test("loses no save of a program that renames, when it is first kept, updated and rolled back", async () => {
    const save = "{ cat orders.txt; echo $$; } > part; mv part orders.txt; echo $$ >> $1/saved";
    const loop = `trap exit TERM; while :; do (trap '' TERM; ${save}); sleep 0.01; done`;
    const update = { order: "start-first" as const, healthyMs: 300 };
    const settings = { discard: ["part"], update, restart: { attempts: 0 } };
    await deploy(loop, { ...settings, keep: [] });
    await settled(1);
    await deploy(`${loop} # 2`, settings);
    await settled(2);
    await deploy(`${loop} # 3`, settings);
    await settled(3);
    await deploy(`${save}; exit 1`, settings);
    await settled(5, "rolled-back");
    await agent.end("stop-workers");
    expect(new Set(read("saved").trim().split("\n")).size).toBeGreaterThanOrEqual(3);
    expect(read(orders)).toBe(read("saved"));
  });

  test("that a job replaces from its own release reaches the service", async () => {
    await deploy("cat orders.txt > $1/seen; exec sleep 1000");
    await settled(1);
    const job = { name: "job", kind: "job" as const, dataOf: "web", keep: [] };
    await deploy("echo imported > part; mv part orders.txt", job);
    await expect.poll(() => read("seen")).toBe("imported\n");
  });

  test.runIf(process.platform === "linux")(
    "moves with a copy of the agent's directory",
    async () => {
      await deploy(countStarts, { processes: {} });
      await settled(1);
      await agent.end("stop-workers");
      fs.renameSync(join(root, "agent"), join(root, "old"));
      execFileSync("cp", ["-a", join(root, "old"), join(root, "agent")]);
      await startAgent();
      await deploy("exec sleep 1000", { processes: {} });
      await settled(2);
    },
  );
});
