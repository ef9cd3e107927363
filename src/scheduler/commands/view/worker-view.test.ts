import { expect, test } from "vitest";
import { clusterStateOf } from "../../planner/state/cluster-state.ts";
import { keys } from "../../shared/model/keys.ts";
import { workerSpecSchema } from "../../shared/model/worker-spec.ts";
import type { Entry, Store } from "../../shared/store/store.ts";
import { readWhy } from "./why-view.ts";
import { workerView } from "./worker-view.ts";

const now = 1_800_000_000_000;

function entry(key: string, record: object): Entry {
  return { key, value: Buffer.from(JSON.stringify(record)), createRevision: 5, modRevision: 7 };
}

function agent(name: string, labels = {}): Entry {
  const numbers = { startedAt: now, reportedAt: now, cpus: 2, memoryBytes: 1e9, cpuUsed: 0 };
  const more = { memoryUsedBytes: 0, diskBytes: 0, diskUsedBytes: 0, load: [0, 0, 0] };
  const words = { name, identity: "i", host: "h", version: "1", platform: "p", labels };
  return entry(keys.agent(name), { ...words, ...numbers, ...more });
}

function worker(fields: object = {}, record: object = {}): Entry {
  const spec = workerSpecSchema.parse({ name: "demo", count: 2, run: { shell: "x" }, ...fields });
  const by = { changedAt: now, changedBy: "anna" };
  return entry(keys.worker("demo"), { spec, generation: 2, stopped: false, ...by, ...record });
}

/** Returns the claim, order and state of one instance. */
function instance(slot: string, state: object, generation = 2): Entry[] {
  const spec = workerSpecSchema.parse({ name: "demo", run: { shell: "x" } });
  const about = { worker: "demo", slot, generation };
  return [
    entry(keys.claim("demo", slot), { agent: "a1" }),
    entry(keys.order("a1", "demo", slot), { ...about, spec }),
    entry(keys.state("a1", "demo", slot), { ...about, phase: "running", ready: true, ...state }),
  ];
}

const view = (...entries: Entry[]) => workerView(clusterStateOf(entries), "demo", now);

test("derives the statuses running, stopping and deleting", () => {
  const all = [agent("a1"), ...instance("0", { pid: 1 }), ...instance("1", { pid: 2 })];
  expect(view(worker(), ...all)).toMatchObject({ status: "running", ready: 2, problems: [] });
  expect(view(worker({}, { stopped: true }), ...all)?.status).toBe("stopping");
  expect(view(...all)).toMatchObject({ status: "deleting", wanted: 0, running: 2 });
});

test("is updating while an older generation runs, unless a rollback restored that generation", () => {
  const all = [agent("a1"), ...instance("0", {}), ...instance("1", {}, 1)];
  expect(view(worker(), ...all)?.status).toBe("updating");
  expect(view(worker({}, { sameAs: 1 }), ...all)?.status).toBe("running");
});

test("is degraded while a ready instance cannot be published", () => {
  const denied = { isBlocked: true, message: "is not published" };
  expect(view(worker(), agent("a1"), ...instance("0", denied), ...instance("1", {}))).toMatchObject(
    { status: "degraded", problems: ["demo/0: is not published"] },
  );
});

test("combines instances with the same problem into one entry", () => {
  const failing = { phase: "backoff", ready: false, message: "exited with code 3" };
  const all = [agent("a1"), ...instance("0", failing), ...instance("1", failing)];
  expect(view(worker(), ...all)).toMatchObject({
    status: "degraded",
    problems: ["demo/0, demo/1: exited with code 3"],
  });
  const picky = worker({ placement: { labels: { zone: "x" } } });
  const waiting = view(picky, agent("a1"));
  expect(waiting).toMatchObject({ status: "degraded", ready: 0, wanted: 2 });
  expect(waiting?.problems).toEqual([
    expect.stringMatching(/^demo\/0, demo\/1: the only agent .*zone=x/),
  ]);
  expect(view(worker())?.problems).toEqual([
    "No agent is registered: start one with `portal agent`",
  ]);
});

test("lists the cause and restart time of a backoff, unless an earlier agent omitted the cause", () => {
  const state = { phase: "backoff", ready: false, message: "any wording", restartAt: now + 500 };
  const viewWith = (more: object) =>
    view(worker({ count: 1 }), agent("a1"), ...instance("0", { ...state, ...more }));
  expect(viewWith({ backoffCause: "crashed" })).toMatchObject({
    problems: ["demo/0: any wording"],
    backoffs: [{ index: 0, text: "demo/0: crashed", restartAt: now + 500 }],
  });
  expect(viewWith({})?.problems).toEqual(["demo/0: any wording"]);
  expect(viewWith({})?.backoffs).toBeUndefined();
});

test("suggests that the store may be rejecting a lost agent", () => {
  const [claim, order] = instance("0", {}) as [Entry, Entry];
  const message = (...others: Entry[]) =>
    view(worker({ count: 1 }), claim, order, ...others)?.instances[0]?.message;
  const access = (name: string, user: string) => entry(keys.access(name), { user });
  expect(message(access("a1", ""))).toContain("restart the agent with --user");
  expect(message(access("a1", "user ops"))).toContain("the store may be rejecting it (user ops)");
  const others = [agent("a2"), access("a2", "user ops")];
  expect(message(access("a1", "user ops"), ...others)).toMatch(/certain to have stopped$/);
});

test("distinguishes a lost agent from one that has not reported yet", () => {
  const [claim, order] = instance("0", {}) as [Entry, Entry];
  const one = worker({ count: 1 });
  expect(view(one, claim, order)?.instances).toMatchObject([{ phase: "lost", agent: "a1" }]);
  expect(view(one, agent("a1"), claim, order)).toMatchObject({
    status: "starting",
    instances: [{ phase: "placed" }],
  });
});

test("shows a worker whose stored schedule is invalid", () => {
  const shown = view(worker({ schedule: { cron: "whenever" } }), agent("a1"));
  expect(shown).toMatchObject({ name: "demo" });
  expect(shown?.nextRunAt).toBeUndefined();
});

test.each([
  ["fails its readiness check", { phase: "running", message: "not ready: status 500" }],
  ["cannot be started", { phase: "starting", isBlocked: true, message: "a secret is missing" }],
])("is degraded while an instance %s", (_, state) => {
  const all = [worker({ count: 1 }), agent("a1"), ...instance("0", { ...state, ready: false })];
  expect(view(...all)).toMatchObject({
    status: "degraded",
    problems: [`demo/0: ${state.message}`],
  });
});

test("is degraded while one instance of a job has failed and another still runs", () => {
  const result = { worker: "demo", slot: "1", generation: 2, agent: "a1", endedAt: now };
  const failed = entry(keys.result("demo", "1", 2), { ...result, succeeded: false });
  expect(view(worker({ kind: "job" }), agent("a1"), ...instance("0", {}), failed)).toMatchObject({
    status: "degraded",
    problems: ["demo/1: has failed, and will not run again"],
  });
});

test("does not call a run on a lost agent running", () => {
  const shown = view(worker({ kind: "job", count: 1 }), ...instance("0", {}));
  expect(shown?.runs).toMatchObject([{ state: "waiting" }]);
});

test("shows a worker that the planner ignores as degraded, not as deleted", () => {
  const spec = { name: "demo", run: { shell: "x" }, fromTheFuture: true };
  const ignored = { status: "degraded", problems: [expect.stringContaining("planner ignores")] };
  for (const record of [worker({}, { spec }), entry(keys.worker("demo"), {})]) {
    expect(view(record, agent("a1"), ...instance("0", {}))).toMatchObject(ignored);
  }
});

test("why mentions a recent crash and a missing planner", async () => {
  const crashed = instance("0", { pid: 1, restarts: 4, startedAt: now - 2_000 });
  const entries = [worker({ count: 1 }), agent("a1"), ...crashed];
  const store: Pick<Store, "read"> = { read: async () => ({ revision: 7, entries }) };
  expect((await readWhy(store as Store, "demo", now))?.reasons).toEqual([
    expect.stringContaining("demo/0 exited within the last minute"),
    expect.stringContaining("No planner is running"),
  ]);
});

const yearly = { kind: "job", schedule: { cron: "@yearly" } };

test("announces no next run for a schedule whose count is 0", () => {
  expect(view(worker(yearly))?.nextRunAt).toBeGreaterThan(now);
  expect(view(worker({ ...yearly, count: 0 }))?.nextRunAt).toBeUndefined();
});

test("why reports a failed run even if its last instance has succeeded", async () => {
  const result = (slot: string, endedAt: number, succeeded: boolean) => {
    const about = { worker: "demo", slot, generation: 2, agent: "a1", message: slot };
    return entry(keys.result("demo", slot, 2), { ...about, endedAt, succeeded });
  };
  const entries = [worker(yearly), result("at-5", 6_000, false), result("at-5-1", 7_000, true)];
  const store: Pick<Store, "read"> = { read: async () => ({ revision: 7, entries }) };
  const why = await readWhy(store as Store, "demo", now);
  expect(why?.reasons).toEqual(["The last run failed: at-5."]);
});

test("the specification shows the default of whenCutOff", () => {
  expect(view(worker())?.spec.whenCutOff).toBe("stop");
  const web = worker({ site: {}, update: { order: "start-first" } });
  expect(view(web)?.spec.whenCutOff).toBe("run-on");
});
