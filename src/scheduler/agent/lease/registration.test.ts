import { expect, test } from "vitest";
import { readTextFile, writeTextFile } from "../../../io/disk/text-file.ts";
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

const localMember = {
  find: async () => ({ term: 2, addresses: [{ port: 2379 }] }),
  isDown: async () => false,
};

test("the agent beside the only voter registers at once after a power cut", async () => {
  const world = new AgentWorld();
  world.localMember = localMember;
  const first = await world.start();
  await world.registered(first);
  first.kill();
  world.bootId = "the next";
  const { lines } = await world.start();
  await world.clock.advance(500);
  expect(lines).toEqual(["registered as one"]);
});

test.each([
  ["only the original is beside the only voter", localMember, undefined, "/data"],
  ["only the copy is beside the only voter", undefined, localMember, "/data"],
  ["it has another path on the only voter's machine", localMember, localMember, "/copy"],
])("rejects the copy of a live agent if %s", async (_, ofOriginal, ofCopy, path) => {
  const world = new AgentWorld();
  const { disk } = world;
  world.localMember = ofOriginal;
  await world.registered(await world.start());
  await disk.makeFolder(path);
  for (const name of ["agent.json", "lease.json"])
    await writeTextFile(disk, `${path}/${name}`, (await readTextFile(disk, `/data/${name}`)) ?? "");
  world.localMember = ofCopy;
  world.bootId = "another machine's";
  const { agent } = await world.start({}, path);
  await Promise.all([
    expect(agent.ended).rejects.toThrow("is a copy"),
    world.clock.advance(15_000),
  ]);
});
