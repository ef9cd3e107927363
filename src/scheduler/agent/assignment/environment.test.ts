import { expect, test, vi } from "vitest";
import { silentLogger } from "../../../base/log/logger.ts";
import { systemClock } from "../../../io/time/clock.ts";
import { isUnstarted } from "../../planner/plan/replica-set.ts";
import { keys } from "../../shared/model/keys.ts";
import { stateRecordSchema } from "../../shared/model/records.ts";
import { workerSpecSchema } from "../../shared/model/worker-spec.ts";
import { MemoryStore } from "../../shared/store/testing/memory-store.ts";
import { RunFiles } from "../instance/run-files.ts";
import { AgentWorld } from "../testing/agent-world.ts";
import { resolveVariables } from "./environment.ts";
import { KeyWatches } from "./key-watches.ts";

const service = { name: "web", run: { command: ["sleep", 5] } };

function resolve(fields: object, value = Buffer.alloc(0)) {
  const entries = [{ key: "word", value, createRevision: 1, modRevision: 1 }];
  const order = { spec: workerSpecSchema.parse({ ...service, ...fields }), generation: 1 };
  return resolveVariables(order, {
    commit: () => expect.unreachable(),
    read: async () => ({ revision: 1, entries: [] }),
    readKeys: async () => ({ revision: 1, entries }),
  });
}

test("converts numbers and booleans to strings, and rejects numbers that have lost precision", async () => {
  expect(await resolve({ environment: { PORT: 3000, DEBUG: false } })).toEqual({
    PORT: "3000",
    DEBUG: "false",
  });
  expect(() => resolve({ environment: { ID: 2 ** 60 } })).toThrow(/in quotes/);
});

test("rejects a value that is not UTF-8 and names its key", async () => {
  const saved = (encoding: BufferEncoding) =>
    resolve({ secrets: { WORD: "word" } }, Buffer.from("données", encoding));
  expect(await saved("utf8")).toEqual({ WORD: "données" });
  await expect(saved("latin1")).rejects.toThrow(/key word .* is not UTF-8/);
  await expect(saved("utf16le")).rejects.toThrow(/UTF-16/);
});

test("the message for a missing key quotes the command in backticks, so that the CLI can adapt it", async () => {
  const waiting = resolve({ secrets: { WORD: "other" } });
  await expect(waiting).rejects.toThrow("`portal put other VALUE`");
});

const job = {
  name: "job",
  kind: "job" as const,
  run: { command: ["job"] },
  secrets: { PASSWORD: "secrets/db" },
  timeLimitMs: 10_000,
};
const resultKey = keys.result("job", "0", 1);

test.each([
  ["does not exist", []],
  ["contains a zero byte", [{ put: "secrets/db", value: "a\0" }]],
])("a job fails at its time limit if the key of its secret %s", async (text, changes) => {
  const world = new AgentWorld();
  await world.start();
  world.store.commit([], changes);
  world.order(job);
  await world.clock.advance(9_000);
  expect(world.json(resultKey)).toBeUndefined();
  await world.clock.advance(5_000);
  expect(world.json(resultKey)).toMatchObject({
    succeeded: false,
    message: expect.stringMatching(`^did not start within its time limit of 10 s: .*${text}`),
  });
  expect(world.json(keys.claim("job", "0"))).toBeUndefined();
  expect(world.processes.started).toBe(0);
});

test("a job without a time limit keeps waiting for its secret", async () => {
  const world = new AgentWorld();
  await world.start();
  world.order({ ...job, timeLimitMs: undefined });
  await world.clock.advance(30_000);
  world.store.commit([], [{ put: "secrets/db", value: "hidden" }]);
  await world.clock.until(() => world.processes.living.length === 1);
  expect(world.json(resultKey)).toBeUndefined();
});

test("a restarted agent adopts a job whose secret was deleted, and keeps its claim", async () => {
  const world = new AgentWorld();
  const first = await world.start();
  world.store.commit([], [{ put: "secrets/db", value: "hidden" }]);
  world.order(job);
  await world.clock.until(() => world.processes.living.length === 1);
  first.kill();
  world.store.commit([], [{ delete: "secrets/db" }]);
  await world.start();
  await world.clock.advance(15_000);
  expect(world.json(keys.state("one", "job", "0"))).toMatchObject({ phase: "running" });
  expect(world.json(resultKey)).toBeUndefined();
  expect(world.processes.started).toBe(1);
});

test.each(["running", "finished", "of another order"] as const)(
  "a restarted agent that lacks a secret reports whether a scheduled run has begun: %s",
  async (kind) => {
    const world = new AgentWorld();
    (await world.start()).kill();
    const schedule = { cron: "@daily" };
    const token = world.order({ ...job, schedule, timeLimitMs: undefined }, "at-5");
    const fencingToken = kind === "of another order" ? token - 1 : token;
    const order = { generation: 1, fencingToken, restartsAsked: 0 };
    await world.disk.makeFolder("/data/instances/job/at-5");
    const files = new RunFiles("/data/instances/job/at-5", world.disk);
    const startedAt = 5_000;
    if (kind === "finished") {
      await files.writeOutcome(order, { succeeded: true, message: "", startedAt, endedAt: 6_000 });
    } else {
      const process = { pid: 77, startTime: "1", bootId: "boot", startedAt, restarts: 0 };
      await files.writeRun({
        ...order,
        ...process,
        worker: "job",
        slot: "at-5",
        whenCutOff: "stop",
      });
    }
    await world.start();
    const state = () => world.json(keys.state("one", "job", "at-5"));
    await world.clock.until(() => state()?.isBlocked === true);
    // After a change of the worker, the planner stops an unstarted run and places it again.
    expect(isUnstarted(stateRecordSchema.parse(state()))).toBe(kind === "of another order");
  },
);

test("many variables cannot multiply a large value, at the start or in a later change", async () => {
  const large = Buffer.alloc(100_000, "x");
  const configuration = Object.fromEntries(
    Array.from({ length: 30 }, (_, at) => [`V${at}`, "word"]),
  );
  await expect(resolve({ configuration }, large)).rejects.toThrow("exceed 2097152 bytes in total");

  const store = new MemoryStore(systemClock);
  const watches = new KeyWatches({ store: store.client(), clock: systemClock, log: silentLogger });
  const [onMany, onOne] = [vi.fn(), vi.fn()];
  watches.follow(configuration, {}, onMany);
  watches.follow({ ONE: "word" }, {}, onOne);
  store.commit([], [{ put: "word", value: large }]);
  await expect.poll(() => onOne).toHaveBeenCalled();
  await watches.close();
  expect(onMany.mock.calls.length).toBe(0);
});
