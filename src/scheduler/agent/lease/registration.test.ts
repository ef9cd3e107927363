import { expect, test } from "vitest";
import { keys } from "../../shared/model/keys.ts";
import { AgentWorld } from "../testing/agent-world.ts";
import { NameTakenError } from "./registration.ts";

const service = { name: "demo", run: { command: ["demo"] } };

test("an agent with a new name kills the old processes before their slots can be reassigned", async () => {
  const world = new AgentWorld();
  const first = await world.start();
  await world.registered(first);
  world.order(service);
  await world.clock.until(() => world.processes.living.length === 1);
  const left = first.agent.end("leave-workers");
  await world.clock.advance(100);
  await left;

  const { orphans } = world.processes;
  const { killLeaseBound } = orphans;
  const hadItsName: boolean[] = [];
  orphans.killLeaseBound = async () => {
    hadItsName.push(world.json(keys.agent("one")) !== undefined);
    return killLeaseBound();
  };
  const second = await world.start({ name: "two" });
  await world.registered(second);
  expect(hadItsName[0]).toBe(true);
  expect(world.processes.living).toEqual([]);
});

test("rejects a copy of a live agent's directory, but accepts the directory after a reboot", async () => {
  const world = new AgentWorld();
  const first = await world.start();
  await world.registered(first);
  world.order(service);
  await world.clock.until(() => world.processes.living.length === 1);

  world.bootId = "another machine's";
  const copy = await world.start();
  let failure: unknown;
  copy.agent.ended.catch((error) => {
    failure = error;
  });
  await world.clock.until(() => failure !== undefined);
  expect(failure).toBeInstanceOf(NameTakenError);
  expect(String(failure)).toContain("data directory is a copy");
  expect(world.json(keys.claim("demo", "0"))).toBeDefined();

  first.kill();
  world.bootId = "the next";
  await world.registered(await world.start());
});

test("an agent that leaves its workers gives its successor a whole TTL", async () => {
  const world = new AgentWorld();
  const { agent } = await world.start({ leaseTtlMs: 30_000 });
  world.order({ name: "demo", run: { command: ["demo"] } });
  await world.clock.until(() => world.processes.living.length === 1);
  // The next regular renewal is not due yet.
  await world.clock.advance(8_000);
  const left = agent.end("leave-workers");
  await world.clock.advance(27_000);
  await left;
  expect(world.processes.living).toHaveLength(1);
  await world.clock.advance(2_500);
  expect(world.processes.living).toEqual([]);
});
