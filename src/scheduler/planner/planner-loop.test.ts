import { expect, test, vi } from "vitest";
import { ignoreStalls } from "../../../test/support/ignore-stalls.ts";
import { patience } from "../../base/testing/patience.ts";
import { systemClock } from "../../io/time/clock.ts";
import { keys, prefixes } from "../shared/model/keys.ts";
import { workerSpecSchema } from "../shared/model/worker-spec.ts";
import { MemoryStore } from "../shared/store/testing/memory-store.ts";
import { PlannerLoop } from "./planner-loop.ts";

ignoreStalls();

function worker(store: MemoryStore, name: string, count = 1): void {
  const spec = workerSpecSchema.parse({ name, count, run: { command: ["run"] } });
  const record = { spec, generation: 1, changedAt: 0, changedBy: "test" };
  store.commit([], [{ put: keys.worker(name), value: JSON.stringify(record) }]);
}

function agent(store: MemoryStore, name: string): void {
  const record = {
    name,
    identity: name,
    host: name,
    version: "1",
    platform: "linux",
    labels: {},
    startedAt: 0,
    reportedAt: 0,
    cpus: 4,
    memoryBytes: 2 ** 32,
    cpuUsed: 0,
    memoryUsedBytes: 0,
    diskBytes: 1,
    diskUsedBytes: 0,
    load: [0, 0, 0],
  };
  store.commit([], [{ put: keys.agent(name), value: JSON.stringify(record) }]);
}

test("the leader commits a large plan and writes events, and another takes over when it is cut off", async () => {
  const store = new MemoryStore(systemClock);
  const clients = [1, 2].map(() => store.client({ electionTtlMs: 1_000, timeoutMs: 3_000 }));
  const planners = clients.map(
    (client, i) => new PlannerLoop({ name: `agent ${i}` }, { store: client }),
  );
  agent(store, "one");
  worker(store, "demo", 120);
  for (const planner of planners) planner.start();
  const orders = () => store.read([prefixes.orders]).entries.length;
  await vi.waitFor(() => expect(orders()).toBe(120), patience);
  const eventText = () =>
    store
      .read([prefixes.events])
      .entries.map(({ value }) => Buffer.from(value).toString())
      .join();
  await vi.waitFor(() => expect(eventText()).toContain("and 20 more events"), patience);
  const leading = planners.findIndex((planner) => planner.isLeading);
  clients[leading]?.cut();
  worker(store, "later");
  await vi.waitFor(() => expect(orders()).toBe(121), patience);
  await vi.waitFor(() => expect(planners[leading]?.isLeading).toBe(false), patience);
  clients[leading]?.heal();
  await vi.waitFor(() => expect(eventText()).toContain("later/0 is placed on agent one"), patience);
  await Promise.all(planners.map((planner) => planner.stop()));
  expect(store.read(["scheduler/planner/"]).entries).toEqual([]);
});

test("steps down and campaigns again when its election key is deleted", async () => {
  const store = new MemoryStore(systemClock);
  const planner = new PlannerLoop({ name: "agent" }, { store: store.client() });
  planner.start();
  await vi.waitFor(() => expect(planner.isLeading).toBe(true), patience);
  const [leader] = store.read(["scheduler/planner/"]).entries;
  store.commit([], [{ delete: leader?.key ?? "" }]);
  agent(store, "one");
  worker(store, "demo");
  await vi.waitFor(() => expect(store.read([prefixes.orders]).entries).toHaveLength(1), patience);
  expect(store.read(["scheduler/planner/"]).entries[0]?.createRevision).not.toBe(
    leader?.createRevision,
  );
  await planner.stop();
});
