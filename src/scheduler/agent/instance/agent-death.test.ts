// A seeded test that kills the agent at random moments. It checks that an instance never has two
// live runs, and that run.json names every running program.
import { expect, test } from "vitest";
import { scaled } from "../../../../test/support/length.ts";
import { Random } from "../../../base/random.ts";
import { readTextFile } from "../../../io/disk/text-file.ts";
import { parseRunRecord } from "./run-record.ts";
import { InstanceWorld } from "./testing/instance-world.ts";
import type { Instance } from "./types.ts";

const seeds = scaled(12);
const stepMs = 10;
const steps = 1_000;

test("instances survive the death of their agent at any moment", async () => {
  for (let seed = 1; seed <= seeds; seed++) {
    try {
      await run(seed);
    } catch (error) {
      throw new Error(`seed ${seed}: ${error}`, { cause: error });
    }
  }
});

async function run(seed: number): Promise<void> {
  const random = new Random(seed);
  const world = new InstanceWorld();
  const { processes, disk } = world;
  const policy = random.pick(["always", "on-failure"] as const);
  const spec = {
    restart: { policy, attempts: 1_000, maxDelayMs: 1_000 },
    stop: { timeoutMs: 500 },
  };
  processes.program = (process) => {
    process.ignoresSignals = random.chance(0.2);
    process.stopTakesMs = random.between(1, 300);
    process.children = random.below(3);
    const end = { exitCode: random.pick([0, 1, 1, 1]) };
    world.clock.setTimer(random.between(1, 3_000), () => process.end(end));
  };
  let fencingToken = 1;
  let agent = begin();

  function begin(): { instance: Promise<Instance>; die: () => void } {
    const { create, die } = world.killableAgent();
    const live = async (): Promise<Instance> => {
      const { instance } = await create(spec, { fencingToken });
      if (!(await instance.adopt())) instance.start();
      return instance;
    };
    return { instance: live(), die };
  }

  for (let step = 0; step < steps; step++) {
    await world.advance(stepMs);
    const living = processes.living.filter(({ isReleased }) => isReleased);
    expect(living.length).toBeLessThanOrEqual(1);
    if (living.length === 1) {
      const record = parseRunRecord((await readTextFile(disk, "/i/run.json")) ?? "");
      expect(record?.pid).toBe(living[0]?.pid);
    }
    if (random.chance(0.02)) {
      agent.die();
      processes.loseParent();
      // The dead agent's order may have been replaced in the meantime.
      if (random.chance(0.2)) fencingToken++;
      agent = begin();
    } else if (random.chance(0.005)) void agent.instance.then((one) => one.restart(step));
  }
  const instance = await world.during(agent.instance);
  await world.during(instance.stop());
  expect(processes.living).toEqual([]);
  expect(processes.started.length).toBeGreaterThan(2);
}
