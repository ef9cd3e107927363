import { expect, test } from "vitest";
import { AgentWorld } from "../../agent/testing/agent-world.ts";
import { keys } from "../../shared/model/keys.ts";
import { workerRecordSchema } from "../../shared/model/records.ts";
import { putJson } from "../../shared/store/store.ts";
import { readApp } from "./app-view.ts";
import { readWhy } from "./why-view.ts";

test("why and status name a full disk, even while the worker is healthy", async () => {
  const world = new AgentWorld();
  await world.start();
  const spec = { name: "web", run: { command: ["web"] } };
  const record = { spec, generation: 1, stopped: false, createdAt: 0, changedAt: 0, changedBy: "" };
  world.store.commit([], [putJson(keys.worker("web"), workerRecordSchema.parse(record))]);
  world.order(spec);
  await world.clock.advance(3_000);
  const agent = { ...world.json(keys.agent("one")), diskFreeBytes: 4096 };
  world.store.commit([], [putJson(keys.agent("one"), agent)]);
  const store = Object.assign(world.store.client(), { readShortage: async () => "disk" as const });
  const reading = Promise.all([readWhy(store, "web", 0), readApp(store, "web", 0)]);
  await world.clock.advance(100);
  const [why, app] = await reading;
  const expected = [/^The disk of agent one is full/, /^The store's disk is full/].map((text) =>
    expect.stringMatching(text),
  );
  expect(why?.reasons.slice(0, 2)).toEqual(expected);
  expect(app.processes[0]?.problems.slice(0, 2)).toEqual(expected);
});
