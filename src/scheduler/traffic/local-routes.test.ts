import { expect, test } from "vitest";
import { ManualClock } from "../../io/testing/manual-clock.ts";
import type { InstanceTraffic } from "./instance-traffic.ts";
import { LocalRoutes } from "./local-routes.ts";

const web = { id: "web/0", agent: "one", worker: "web" };
const record = { generation: 1, fencingToken: 1, state: "ready", machine: "", host: "" } as const;
const ready = { record, discovery: new Map(), onDenied() {} };

/** A restarted agent has found no record in the store, and has not adopted its instance yet. */
function restarted() {
  const clock = new ManualClock();
  const instances = new Map<string, Pick<InstanceTraffic, "publication">>();
  const sent: unknown[] = [];
  const routes = new LocalRoutes({
    ...{ clock, instances, areOrdersLoaded: () => true },
    addresses: {
      update: (changes) => sent.push(...changes.map((it) => it.record?.state ?? "deleted")),
      async close() {},
    },
  });
  const publish = (publication: InstanceTraffic["publication"]) => {
    instances.set(web.id, { publication });
    routes.refresh(web);
  };
  publish("unknown");
  routes.update([]);
  return { clock, routes, sent, publish };
}

test("a route lasts as long as its instance, although its record expires", () => {
  const { routes, sent, publish } = restarted();
  publish(ready);
  routes.update([{ ...web, record: { ...record, keys: [] }, modRevision: 5 }]);
  routes.update([{ ...web, modRevision: 6 }]);
  publish(undefined);
  expect(sent).toEqual(["ready", "ready", "ready", "deleted"]);
});

test("an instance that is never adopted delays the first routes only briefly", () => {
  const { clock, sent } = restarted();
  expect(sent).toEqual([]);
  clock.advance(5_000);
  expect(sent).toEqual(["deleted"]);
});
