import { expect, test } from "vitest";
import { orderRecordSchema, stateRecordSchema } from "../../shared/model/records.ts";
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
