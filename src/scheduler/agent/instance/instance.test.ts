// Tests the lifecycle of an instance with a manual clock and fake processes.
import { describe, expect, test, vi } from "vitest";
import type { ControlGroup } from "../../../io/process/control-groups.ts";
import { resourceExhausted } from "../../../io/testing/memory-processes.ts";
import { workerSpecSchema } from "../../shared/model/worker-spec.ts";
import { InstanceWorld } from "./testing/instance-world.ts";

const job = { kind: "job" as const };

describe("an instance", () => {
  test("starts, becomes ready after a second, and stops on request", async () => {
    const world = new InstanceWorld();
    const { instance, history, sent } = await world.create();
    instance.start();
    await world.advance(500);
    const [process] = world.processes.started;
    expect(instance.facts).toMatchObject({ phase: "starting", ready: false, pid: process?.pid });
    expect(process?.options.environment).toEqual({
      PATH: "/bin",
      COLOR: "red",
      PORTAL_FOLDER: "/i",
    });
    await world.advance(600);
    expect(instance.facts).toMatchObject({ phase: "running", ready: true, restarts: 0 });
    expect(instance.facts.readySince).toBeGreaterThan(instance.facts.startedAt ?? 0);
    await world.during(instance.stop());
    expect(sent).toEqual([{ type: "stopping", graceMs: 10_000 }]);
    expect(world.processes.living).toEqual([]);
    expect(await world.disk.list("/i")).toEqual([]);
    expect(history.map(({ phase }) => phase)).not.toContain("backoff");
  });

  test("does not signal an unrelated process that reuses the pid of a finished run", async () => {
    const world = new InstanceWorld();
    const first = await world.create(job);
    first.instance.start();
    await world.advance(100);
    const [process] = world.processes.started;
    first.leave();
    process?.end({ exitCode: 0 });
    await world.advance(100);
    Object.assign(process ?? {}, { startTime: "later", isAlive: true });
    const second = await world.create(job);
    expect(await world.during(second.instance.adopt())).toBe(true);
    await world.during(second.instance.ended);
    expect(second.outcome()).toMatchObject({ succeeded: true, exitCode: 0 });
    expect(process?.signals).toEqual([]);
  });

  test("is recorded in run.json before its program starts", async () => {
    const world = new InstanceWorld();
    const { instance } = await world.create();
    let files: Promise<string[]> | undefined;
    world.processes.program = () => {
      files = world.disk.list("/i");
    };
    instance.start();
    await world.advance(10);
    expect(await files).toContain("run.json");
  });

  test("does not start while its slot may have been reassigned", async () => {
    const world = new InstanceWorld();
    const { instance } = await world.create();
    let begun = 0;
    world.processes.program = () => {
      begun++;
    };
    world.isSafe = false;
    instance.start();
    await world.advance(400);
    expect(world.processes.living).toEqual([]);
    world.isSafe = true;
    await world.advance(5_000);
    expect(begun).toBe(1);
    await world.during(instance.stop());
  });

  test("restarts with increasing delays until it reaches the restart limit", async () => {
    const world = new InstanceWorld();
    const restart = { attempts: 3, minDelayMs: 500, maxDelayMs: 1_500 };
    const { instance, outcome } = await world.create({ restart });
    const startedAt: number[] = [];
    world.processes.program = (process) => {
      startedAt.push(world.clock.now());
      process.end({ exitCode: 3 });
    };
    instance.start();
    await world.advance(100);
    expect(instance.facts).toMatchObject({
      phase: "backoff",
      exitCode: 3,
      message: "exited with code 3; restarting in 500 ms",
      backoffCause: "exited with code 3",
    });
    await world.advance(10_000);
    const [first = 0, ...later] = startedAt;
    expect(later.map((at) => Math.round((at - first) / 100) * 100)).toEqual([500, 1_500, 3_000]);
    expect(instance.facts).toMatchObject({ phase: "failed", restarts: 3 });
    expect(outcome()).toMatchObject({ succeeded: false, exitCode: 3 });
    expect(outcome()?.message).toContain("reached the limit of 3 restarts within 10 min");
  });

  test("names a limit of one restart in the singular", async () => {
    const world = new InstanceWorld();
    const { instance, outcome } = await world.create({ restart: { attempts: 1 } });
    world.processes.program = (process) => process.end({ exitCode: 3 });
    instance.start();
    await world.advance(10_000);
    expect(outcome()?.message).toContain("reached the limit of 1 restart within");
  });

  test("keeps restarting if its failures are spread beyond the restart window", async () => {
    const world = new InstanceWorld();
    const { instance } = await world.create({
      restart: { attempts: 2, windowMs: 30_000, maxDelayMs: 5_000 },
    });
    world.processes.program = (process) => {
      world.clock.setTimer(20_000, () => process.end({ signal: "SIGSEGV" }));
    };
    instance.start();
    await world.advance(200_000);
    expect(instance.facts).toMatchObject({ phase: "running", signal: "SIGSEGV" });
    expect(instance.facts.restarts).toBeGreaterThan(5);
  });

  test("is killed with its children if it ignores the signal, and a second stop shortens the grace period", async () => {
    const world = new InstanceWorld();
    const { instance } = await world.create();
    world.processes.program = (process) => {
      process.ignoresSignals = true;
      process.children = 2;
    };
    instance.start();
    await world.advance(100);
    const stopping = instance.stop();
    await world.advance(5_000);
    expect(world.processes.living).toHaveLength(1);
    const before = world.clock.now();
    await world.during(Promise.all([stopping, instance.stop(1_000)]));
    expect(world.clock.now() - before).toBeLessThan(1_500);
    expect(world.processes.living).toEqual([]);
  });

  test("does not restart until the children of its previous run have exited", async () => {
    const world = new InstanceWorld();
    const { instance } = await world.create({ stop: { timeoutMs: 2_000 } });
    let alone = true;
    world.processes.program = (process) => {
      alone &&= world.processes.living.length === 1;
      process.ignoresSignals = true;
      process.children = 1;
      world.clock.setTimer(100, () => process.end({ exitCode: 0 }));
    };
    instance.start();
    await world.advance(1_500);
    expect(world.processes.started).toHaveLength(1);
    await world.advance(10_000);
    expect(world.processes.started.length).toBeGreaterThan(2);
    expect(alone).toBe(true);
  });

  test.each([
    [false, []],
    [true, [expect.stringMatching(/^killed its processes, which were still running 2 s after/)]],
  ])("reports a kill only after the stop timeout (ignores signals: %s)", async (ignores, said) => {
    const world = new InstanceWorld();
    const { instance } = await world.create({ stop: { timeoutMs: 2_000 } });
    world.processes.program = (process) => {
      process.ignoresSignals = ignores;
    };
    instance.start();
    await world.advance(100);
    await world.during(instance.stop());
    expect(world.warnings).toEqual(said);
  });

  test("can reload a cluster with an artifact only if the release stays the same", async () => {
    const world = new InstanceWorld();
    const run = { command: ["node", "a.js"], cluster: { processes: 2 } };
    const specOf = (digit: string) =>
      workerSpecSchema.parse({ name: "demo", run, artifact: { sha256: digit.repeat(64) } });
    const { instance } = await world.create({ ...specOf("a"), directory: "/i" });
    instance.start();
    await world.advance(100);
    expect(["a", "b"].map((digit) => instance.canReload(specOf(digit)))).toEqual([true, false]);
  });

  test("can be stopped at any moment", async () => {
    for (let ms = 0; ms < 700; ms += 10) {
      const world = new InstanceWorld();
      const { instance } = await world.create();
      world.processes.program = (process) => {
        world.clock.setTimer(100, () => process.end({ exitCode: 1 }));
      };
      instance.start();
      await world.advance(ms);
      await world.during(instance.stop(), 1_000);
      const { length } = world.processes.started;
      await world.advance(2_000);
      expect(world.processes.living).toEqual([]);
      expect(world.processes.started).toHaveLength(length);
    }
  });

  test("restarts immediately on request, even after it has failed", async () => {
    const world = new InstanceWorld();
    const { instance } = await world.create({ restart: { attempts: 0 } });
    instance.start();
    await world.advance(2_000);
    instance.restart(1);
    await world.advance(100);
    expect(world.processes.started).toHaveLength(2);
    expect(instance.facts).toMatchObject({ phase: "starting", restarts: 0 });
    world.processes.started[1]?.end({ exitCode: 1 });
    await world.advance(100);
    expect(instance.facts.phase).toBe("failed");
    instance.restart(2);
    await world.advance(2_000);
    expect(instance.facts).toMatchObject({ phase: "running", ready: true });
  });

  test("retries without counting restarts while the machine lacks resources", async () => {
    const world = new InstanceWorld();
    const { instance } = await world.create({ restart: { attempts: 1 } });
    world.processes.fault = () => resourceExhausted("ENOSPC: no space left on device");
    instance.start();
    await world.advance(100_000);
    expect(instance.facts).toMatchObject({ phase: "backoff", restarts: 0 });
    expect(instance.facts.message).toContain("no space left");
    world.processes.fault = () => undefined;
    world.disk.capacityBytes = 0;
    await world.advance(20_000);
    expect(instance.facts.phase).toBe("backoff");
    expect(world.processes.living).toEqual([]);
    world.disk.capacityBytes = Number.POSITIVE_INFINITY;
    await world.advance(20_000);
    expect(instance.facts.phase).toBe("running");
  });

  test("fails on a machine that stays full if it is a service, but keeps retrying as a job", async () => {
    const world = new InstanceWorld();
    world.processes.fault = () => resourceExhausted("ENOSPC: no space left on device");
    const [service, batch] = [await world.create(), await world.create(job, { folder: "/j" })];
    service.instance.start();
    batch.instance.start();
    await world.advance(200_000);
    expect(service.instance.facts).toMatchObject({ phase: "failed", lacksResources: true });
    expect(service.outcome()?.message).toMatch(/no space left on device$/);
    expect(batch.instance.facts.phase).toBe("backoff");
  });

  test("runs and reports the cause when it cannot join its control group", async () => {
    const world = new InstanceWorld();
    const group: Partial<ControlGroup> = {
      add: () => Promise.reject(new Error("EACCES: permission denied")),
      remove: vi.fn(),
    };
    world.controlGroups = { ...world.controlGroups, create: async () => group as ControlGroup };
    const { instance } = await world.create({ resources: { memoryBytesMax: 100 << 20 } });
    instance.start();
    await world.advance(2_000);
    const message = expect.stringMatching(/control group \(EACCES: permission denied\).*limits/);
    expect(instance.facts).toMatchObject({ phase: "running", ready: true, message });
    expect(world.warnings).toEqual([message]);
    expect(group.remove).toHaveBeenCalledOnce();
  });

  test("gets the store's current endpoints at each start", async () => {
    const world = new InstanceWorld();
    const environment = { PORTAL_AGENT: "one", PORTAL_ENDPOINTS: "old:2379" };
    let endpoints = "old:2379";
    const machine = { ...world, currentEndpoints: () => endpoints };
    (await world.create({}, { environment }, machine)).instance.start();
    await world.advance(100);
    endpoints = "new:2379";
    world.processes.started[0]?.end({ exitCode: 1 });
    await world.advance(2_000);
    const given = world.processes.started.map((it) => it.options.environment.PORTAL_ENDPOINTS);
    expect(given).toEqual(["old:2379", "new:2379"]);
  });

  test("is restarted when it exceeds its memory limit", async () => {
    const world = new InstanceWorld();
    const { instance } = await world.create({
      resources: { memoryBytesMax: 100 << 20, cpuMax: 1 },
    });
    instance.start();
    await world.advance(2_000);
    expect(instance.facts.message).toContain("cpuMax is not enforced");
    const [process] = world.processes.started;
    if (process) Object.assign(process, { cpuMs: 1_000, memoryBytes: 90 << 20 });
    await instance.sample();
    expect(instance.facts).toMatchObject({ cpuUsed: 0.5, memoryBytes: 90 << 20, phase: "running" });
    if (process) process.memoryBytes = 200 << 20;
    await instance.sample();
    await world.advance(100);
    expect(instance.facts).toMatchObject({ phase: "backoff", memoryBytes: 0 });
    expect(instance.facts.message).toContain("used 200 MiB, more memory than its limit of 100 MiB");
  });
});

describe("a job", () => {
  test("is done when it exits with code 0", async () => {
    const world = new InstanceWorld();
    const { instance, outcome } = await world.create(job);
    const codes = [1, 0];
    world.processes.program = (process) => process.end({ exitCode: codes.shift() ?? 9 });
    instance.start();
    await world.advance(5_000);
    expect(outcome()).toMatchObject({ succeeded: true, exitCode: 0 });
    expect(instance.facts.isDone).toBe(true);
    expect(world.processes.started).toHaveLength(2);
    expect(await world.disk.list("/i")).not.toContain("run.json");
  });

  test.each([undefined, "always"] as const)(
    "is not rerun if it finished while no agent was running (policy %s)",
    async (policy) => {
      const world = new InstanceWorld();
      const job = { kind: "job" as const, restart: { policy } };
      const first = await world.create(job);
      first.instance.start();
      await world.advance(2_000);
      first.leave();
      world.processes.started[0]?.end({ exitCode: 0 });
      await world.advance(1_000);
      const second = await world.create(job);
      expect(await second.instance.adopt()).toBe(true);
      await world.advance(1_000);
      expect(second.outcome()).toMatchObject({ succeeded: true, exitCode: 0 });
      // A third agent finds only outcome.json.
      const third = await world.create(job);
      expect(await third.instance.adopt()).toBe(true);
      await world.advance(0);
      expect(third.outcome()).toEqual(second.outcome());
      expect(world.processes.started).toHaveLength(1);
      const asked = await world.create(job, { restartsAsked: 1 });
      expect(await asked.instance.adopt()).toBe(false);
    },
  );
});

describe("a restarted agent", () => {
  test("adopts a process, preserves its readiness and notices its exit", async () => {
    const world = new InstanceWorld();
    const first = await world.create();
    first.instance.start();
    await world.advance(5_000);
    first.leave();
    await world.advance(5_000);
    const { instance, history } = await world.create();
    expect(await instance.adopt()).toBe(true);
    await world.advance(2_000);
    const { pid, readySince, startedAt } = first.instance.facts;
    expect(instance.facts).toMatchObject({
      phase: "running",
      ready: true,
      pid,
      readySince,
      startedAt,
    });
    expect(history.every(({ ready }) => ready)).toBe(true);
    world.processes.started[0]?.end({ exitCode: 0 });
    await world.advance(600);
    expect(instance.facts.phase).toBe("backoff");
    expect(instance.facts.message).toContain("exited with an unknown status");
    await world.advance(2_000);
    expect(world.processes.living).toHaveLength(1);
    await world.during(instance.stop());
  });

  test("stops the processes of an earlier order before starting new ones", async () => {
    const world = new InstanceWorld();
    const first = await world.create();
    world.processes.program = (process) => {
      process.stopTakesMs = 3_000;
    };
    first.instance.start();
    await world.advance(100);
    first.leave();
    const { instance } = await world.create({}, { fencingToken: 8 });
    expect(await world.during(instance.adopt())).toBe(false);
    expect(world.processes.living).toEqual([]);
    expect(world.processes.started[0]?.signals).toEqual(["SIGTERM", "SIGCONT"]);
  });

  test.each([
    ["service", undefined, "portal-app-demo", false],
    ["service", "portal-app-demo", undefined, false],
    ["service", "portal-app-demo", "portal-app-demo", true],
    ["service", "ann", "ann", true],
    ["service", "ann", "bob", false],
    ["job", undefined, "portal-app-demo", true],
  ] as const)("adopts a %s of the user %s for %s: %s", async (kind, before, user, isAdopted) => {
    const world = new InstanceWorld();
    const first = await world.create({ kind, user: before });
    first.instance.start();
    await world.advance(100);
    first.leave();
    const next = await world.create({ kind, user });
    expect(await world.during(next.instance.adopt())).toBe(isAdopted);
    expect(world.processes.living).toHaveLength(isAdopted ? 1 : 0);
    next.leave();
  });

  test("does not signal a recorded pid after a reboot", async () => {
    const world = new InstanceWorld();
    const first = await world.create();
    first.instance.start();
    await world.advance(100);
    first.leave();
    world.processes.boot++;
    const { instance } = await world.create({}, { generation: 2 });
    expect(await instance.adopt()).toBe(false);
    expect(world.processes.started[0]?.signals).toEqual([]);
  });

  test("performs a restart that was requested while it was down exactly once", async () => {
    const world = new InstanceWorld();
    const first = await world.create();
    first.instance.start();
    await world.advance(2_000);
    first.leave();
    for (let time = 0; time < 2; time++) {
      const next = await world.create({}, { restartsAsked: 1 });
      expect(await next.instance.adopt()).toBe(true);
      await world.advance(2_000);
      expect(world.processes.started).toHaveLength(2);
      next.leave();
    }
  });
});
