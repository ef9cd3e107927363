// Tests instances with real shell processes, including ones that ignore signals or daemonize.

import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, afterEach, expect, test, vi } from "vitest";
import { patience } from "../../../base/testing/patience.ts";
import { systemDisk } from "../../../io/disk/disk.ts";
import { systemNetwork } from "../../../io/net/network.ts";
import { systemProcesses } from "../../../io/process/processes.ts";
import { groupMembers } from "../../../io/testing/group-members.ts";
import { systemClock } from "../../../io/time/clock.ts";
import { type WorkerSpecInput, workerSpecSchema } from "../../shared/model/worker-spec.ts";
import { createInstances } from "./create-instances.ts";
import type { Instance, InstanceOutcome } from "./types.ts";

const root = mkdtempSync(join(tmpdir(), "portal-instances-"));
const processes = systemProcesses();
const createInstance = createInstances(
  { environment: { PATH: process.env.PATH } },
  { clock: systemClock, disk: systemDisk, network: systemNetwork, processes },
);
const created: Instance[] = [];

afterEach(async () => {
  await Promise.all(created.splice(0).map((instance) => instance.stop(0)));
});
afterAll(() => rmSync(root, { recursive: true, force: true }));

function create(shell: string, more: Partial<WorkerSpecInput> = {}, existingFolder?: string) {
  const folder = existingFolder ?? mkdtempSync(join(root, "i-"));
  const order = { worker: "demo", slot: "0", generation: 1, fencingToken: 5, restartsAsked: 0 };
  const spec = workerSpecSchema.parse({ name: "demo", run: { shell }, ...more });
  const left = new AbortController();
  const instance = createInstance(
    { ...order, spec, environment: { COLOR: "crimson" }, folder },
    {
      detached: left.signal,
      changed: () => undefined,
      warn: () => undefined,
      mayBegin: () => true,
      send: () => undefined,
    },
  );
  created.push(instance);
  return {
    instance,
    folder,
    leave: () => left.abort(),
    log: () => readFileSync(join(folder, "log"), "utf8"),
  };
}

test("a service runs, writes its log, reports usage, and stops with all its children", async () => {
  const { instance, log } = create('echo "$COLOR"; sleep 60 & sleep 60 & wait');
  instance.start();
  await vi.waitFor(() => expect(instance.facts.ready).toBe(true), patience);
  expect(log()).toBe("crimson\n");
  await instance.sample();
  expect(instance.facts.memoryBytes).toBeGreaterThan(100_000);
  const { pid = 0 } = instance.facts;
  expect(await groupMembers(pid)).toHaveLength(3);
  await instance.stop();
  expect(await groupMembers(pid)).toEqual([]);
});

test("kills a process that ignores signals, and its children, after the grace period", async () => {
  const shell = "trap '' TERM INT; (trap '' TERM; while :; do sleep 0.1; done) & echo on; wait";
  const { instance, log } = create(shell, { stop: { timeoutMs: 300 } });
  instance.start();
  await vi.waitFor(() => expect(log()).toBe("on\n"), patience);
  const { pid = 0 } = instance.facts;
  await instance.stop();
  expect(await groupMembers(pid)).toEqual([]);
});

test.runIf(process.platform === "linux")(
  "stops a process that left the process group",
  async () => {
    const { instance, log } = create("setsid sh -c 'echo $$; exec sleep 60' & sleep 60");
    instance.start();
    await vi.waitFor(() => expect(log()).toMatch(/^\d+\n$/), patience);
    const stray = Number(log());
    expect(stray).not.toBe(instance.facts.pid);
    expect(await processes.startTimeOf(stray)).toBeDefined();
    await instance.stop();
    expect(await processes.startTimeOf(stray)).toBeUndefined();
  },
);

test.runIf(process.platform === "linux")(
  "kills a process that left the group before a successor starts",
  async () => {
    const first = create("setsid sh -c 'echo $$; exec sleep 60' & sleep 60");
    first.instance.start();
    await vi.waitFor(() => expect(first.log()).toMatch(/^\d+\n$/), patience);
    const stray = Number(first.log());
    first.leave();
    const pid = first.instance.facts.pid ?? 0;
    processes.signalGroup(pid, "SIGKILL");
    // Wait for the exit. On a busy machine the process could otherwise still be adopted.
    await vi.waitFor(
      async () => expect(await processes.startTimeOf(pid)).toBeUndefined(),
      patience,
    );
    const second = create("sleep 60", {}, first.folder);
    expect(await second.instance.adopt()).toBe(false);
    expect(await processes.startTimeOf(stray)).toBeUndefined();
  },
);

test("retries a job that fails once, and reports its outcome", async () => {
  const shell = "test -e done && exit 0; touch done; exit 9";
  const folder = mkdtempSync(join(root, "job-"));
  const more = { kind: "job", directory: folder, restart: { minDelayMs: 10 } } as const;
  const { instance } = create(shell, more);
  instance.start();
  const outcome: InstanceOutcome = await instance.ended;
  expect(outcome).toMatchObject({ succeeded: true, exitCode: 0 });
  expect(instance.facts.restarts).toBe(1);
});

test("reports a missing program as a failed phase instead of throwing", async () => {
  const { instance } = create("", {
    run: { command: ["no-such-program"] },
    restart: { attempts: 0 },
  });
  instance.start();
  expect((await instance.ended).message).toMatch(/no program "no-such-program" in the PATH/);
  expect(instance.facts.phase).toBe("failed");
});

test("a later agent adopts a process and learns its exit status without being its parent", async () => {
  const more = { kind: "job" } as const;
  const first = create("echo on; while ! test -e go; do sleep 0.02; done; exit 4", {
    ...more,
    directory: mkdtempSync(join(root, "job-")),
    restart: { policy: "never" },
  });
  first.instance.start();
  await vi.waitFor(() => expect(first.log()).toBe("on\n"), patience);
  first.leave();
  const second = create("not run", { ...more, restart: { policy: "never" } }, first.folder);
  expect(await second.instance.adopt()).toBe(true);
  expect(second.instance.facts.pid).toBe(first.instance.facts.pid);
  processes.signalGroup(first.instance.facts.pid ?? 0, "SIGTERM");
  expect(await second.instance.ended).toMatchObject({ succeeded: false, signal: "SIGTERM" });
});

test("100 instances start and stop concurrently", async () => {
  const many = Array.from({ length: 100 }, () => create("exec sleep 60").instance);
  for (const instance of many) instance.start();
  await vi.waitFor(() => {
    expect(many.every(({ facts }) => facts.pid !== undefined)).toBe(true);
  }, patience);
  const pids = many.map(({ facts }) => facts.pid ?? 0);
  await Promise.all(many.map((instance) => instance.sample()));
  await Promise.all(many.map((instance) => instance.stop()));
  expect(await groupMembers(...pids)).toEqual([]);
});

const isLinux = process.platform === "linux";
/** A grace period longer than the test timeout, so that no process is killed. */
const patient = { timeoutMs: 600_000 };

async function begun(...args: Parameters<typeof create>) {
  const made = create(...args);
  made.instance.start();
  await vi.waitFor(() => expect(made.log()).toMatch(/\n$/), patience);
  return made;
}

test.runIf(isLinux)(
  "stops a fully detached daemon, but not an identical one of another instance",
  async () => {
    const shell =
      "(setsid env -i /bin/sh -c 'echo $$; exec sleep 60 >/dev/null 2>&1' &); exec sleep 60";
    const [one, other] = await Promise.all([begun(shell), begun(shell)]);
    await one.instance.stop();
    expect(await processes.startTimeOf(Number(one.log()))).toBeUndefined();
    expect(await processes.startTimeOf(Number(other.log()))).toBeDefined();
  },
);

const parent = `trap "touch asked; wait; exit" TERM
(trap "echo disturbed; exit" TERM; echo begun; until test -e asked; do sleep 0.02; done; sleep 0.2; echo saved) & wait`;

test.each<[string, string, Partial<WorkerSpecInput>]>([
  ["a service", parent, {}],
  ["a job", parent, { kind: "job" }],
  ["a program behind a shell", `sh -c '${parent}'; true`, {}],
])("the child of %s may finish its work", async (_, shell, more) => {
  const { instance, log } = await begun(shell, {
    ...more,
    stop: patient,
    directory: mkdtempSync(join(root, "work-")),
  });
  await instance.stop();
  expect(log()).toBe("begun\nsaved\n");
});

test.each([{ wholeGroup: true }, { signal: "SIGINT" as const }])(
  "with %j, a shell's command receives the signal too",
  async (stop) => {
    const shell = `trap "echo heard" TERM INT; sh -c "echo on; exec sleep 600"; true`;
    const { instance, log } = await begun(shell, { stop: { ...patient, ...stop } });
    await instance.stop();
    expect(log()).toContain("heard");
  },
);

test.each(["sleep 60 &", ...(isLinux ? ["setsid env -i sleep 60 &"] : [])])(
  "`%s` fails with the advice to stay in the foreground",
  async (shell) => {
    const { instance } = create(shell, { restart: { attempts: 0 } });
    instance.start();
    expect((await instance.ended).message).toMatch(/^went into the background.*foreground/);
  },
);

test("the last lines come from the failed run, without escape sequences or secrets", async () => {
  const once = { restart: { attempts: 0 }, secrets: { COLOR: "secrets/color" } };
  const fail = (shell: string, more = {}, folder?: string) => {
    const made = create(`${shell}; exit 3`, { ...once, ...more }, folder);
    made.instance.start();
    return made.instance.ended.then(({ lastLines }) => ({ ...made, lastLines }));
  };
  const first = await fail(String.raw`seq 50000; printf '1%%\r\033[1mno %s\033[0m\r\n' $COLOR >&2`);
  expect(first.lastLines).toHaveLength(20);
  expect(first.lastLines?.slice(-2)).toEqual(["50000", "no ***"]);
  expect((await fail("true", {}, first.folder)).lastLines).toBeUndefined();
  expect((await fail("echo private", { logs: { localOnly: true } })).lastLines).toBeUndefined();
  const apart = await fail("echo wrong >&2; echo fine", { logs: { stderrApart: true } });
  expect([apart.log(), apart.lastLines]).toEqual(["fine\n", ["fine", "wrong"]]);
  expect(await apart.instance.readTail()).toEqual({ lines: ["fine"], errorLines: ["wrong"] });
});
