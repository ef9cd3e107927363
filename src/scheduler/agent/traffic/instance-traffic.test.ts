import { expect, test } from "vitest";
import { SteppedClock } from "../../../io/testing/stepped-clock.ts";
import { orderRecordSchema, stateRecordSchema } from "../../shared/model/records.ts";
import type { Publication } from "./endpoint-publisher.ts";
import { InstanceTraffic, type InstanceTrafficDependencies } from "./instance-traffic.ts";

test.each([
  ["is frozen", true],
  [undefined, undefined],
])("publishes an instance with the suspicion %j as ready", (suspicion, isSuspect) => {
  const dependencies = {
    place: () => ({ host: "a" }),
    publish() {},
  } as InstanceTrafficDependencies;
  const traffic = new InstanceTraffic({ key: "key", fencingToken: 1, machine: "a" }, dependencies);
  const id = { worker: "web", slot: "0", generation: 1 };
  const spec = { name: "web", run: { shell: "web" }, expose: { port: 80 } };
  const facts = stateRecordSchema.parse({ ...id, phase: "running", ready: true, suspicion });
  traffic.update(orderRecordSchema.parse({ ...id, spec }), facts);
  expect(traffic.publication).toMatchObject({ record: { state: "ready", isSuspect } });
});

test("asks clients to wait for a successor until it is ready or overdue, and serves files meanwhile", async () => {
  const clock = new SteppedClock();
  const dependencies = { clock, place: () => ({ host: "a" }), publish() {} };
  const traffic = new InstanceTraffic(
    { key: "key", fencingToken: 1, machine: "a" },
    dependencies as unknown as InstanceTrafficDependencies,
  );
  const id = { worker: "web", slot: "0", generation: 1 };
  const spec = {
    ...{ name: "web", run: { shell: "web" }, artifact: { sha256: "1".repeat(64) } },
    ...{ site: { static: { "/assets": "assets" } }, update: { deadlineMs: 60_000 } },
  };
  const order = orderRecordSchema.parse({ ...id, spec });
  const ready = stateRecordSchema.parse({ ...id, phase: "running", ready: true });
  const record = () => (traffic.publication as Publication).record;
  traffic.update(order, ready);
  const { files } = record();
  expect(files).toBeDefined();
  for (const end of [() => traffic.update(order, ready), () => clock.advance(60_000)]) {
    traffic.expectSuccessor(order);
    traffic.update(order, undefined);
    expect(record()).toMatchObject({ state: "unready", waitMs: 60_000, files });
    await end();
    expect(record().waitMs).toBeUndefined();
  }
});

const artifact = { sha256: "1".repeat(64) };
const kept = { artifact, keep: ["data"] };

test.each([
  ["kept data", kept, 300_000, true],
  ["kept data and its own drain time", { ...kept, stop: { drainMs: 60_000 } }, 300_000, undefined],
  [
    "kept data and start-first",
    { ...kept, update: { order: "start-first" } },
    undefined,
    undefined,
  ],
  ["no kept data", { artifact }, 300_000, undefined],
  ["no deployed code", {}, undefined, undefined],
])("chooses the wait and the drain of a service with %s", (_, fields, waitMs, hasShortDrain) => {
  const dependencies = { clock: new SteppedClock(), place: () => ({ host: "a" }), publish() {} };
  const traffic = new InstanceTraffic(
    { key: "key", fencingToken: 1, machine: "a" },
    dependencies as unknown as InstanceTrafficDependencies,
  );
  const spec = { name: "web", run: { shell: "web" }, expose: { port: 80 }, ...fields };
  const order = orderRecordSchema.parse({ worker: "web", slot: "0", generation: 1, spec });
  traffic.update(order, undefined);
  traffic.expectSuccessor(order);
  expect(traffic.publication).toMatchObject({ record: { waitMs, hasShortDrain } });
});
