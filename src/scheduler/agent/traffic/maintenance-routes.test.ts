import { expect, test } from "vitest";
import { specOf } from "../../planner/testing/plan-world.ts";
import { keys } from "../../shared/model/keys.ts";
import { AgentWorld } from "../testing/agent-world.ts";

const run = { command: ["web"] };
const spec = specOf({
  name: "shop",
  site: { domains: ["shop.test"] },
  processes: { api: { run, site: { domains: ["api.test"] } }, mailer: { run } },
});

test("every site of a stopped app is open during its maintenance, and only then", async () => {
  const world = new AgentWorld();
  const write = async (maintenance?: string) => {
    const record = { spec, generation: 1, stopped: true, changedAt: 0, changedBy: "", maintenance };
    world.store.commit([], [{ put: keys.worker("shop"), value: JSON.stringify(record) }]);
    await world.clock.advance(10_000);
  };
  const open = () =>
    ["shop", "shop.api", "shop.mailer"].filter((it) => world.json(keys.listener(it, "one")));
  await write("");
  const { routes } = await world.start();
  await world.clock.advance(10_000);
  // The first routes replace those of a running forwarder, which must not reopen the site.
  expect(routes[0]?.map(({ record }) => record?.maintenance)).toEqual(["", ""]);
  expect(open()).toEqual(["shop", "shop.api"]);
  await write();
  expect(open()).toEqual([]);
  await write("<p>Soon");
  expect(open()).toEqual(["shop", "shop.api"]);
  world.store.commit([], [{ delete: keys.worker("shop") }]);
  await world.clock.advance(10_000);
  expect(open()).toEqual([]);
});
