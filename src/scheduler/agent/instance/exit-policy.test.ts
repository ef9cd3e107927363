import { expect, test } from "vitest";
import { RestartPolicy } from "../../shared/model/restart-policy.ts";
import { InstanceWorld } from "./testing/instance-world.ts";

const job = { kind: "job", restart: { attempts: 2, windowMs: 5_000 } } as const;

test.each([false, true])(
  "a job that fails slowly has bounded attempts (adopted: %s)",
  async (isAdopted) => {
    const world = new InstanceWorld();
    world.processes.program = (process) => {
      world.clock.setTimer(6_000, () => process.end({ exitCode: 1 }));
    };
    let current = await world.create(job);
    current.instance.start();
    await world.advance(9_000);
    if (isAdopted) {
      current.leave();
      current = await world.create(job);
      await world.during(current.instance.adopt());
    }
    const { message } = await world.during(current.instance.ended);
    expect(message).toBe("exited with code 1; reached the limit of 2 restarts");
    expect(world.processes.started).toHaveLength(3);
  },
);

test("the threads of a job have the same bound", async () => {
  const world = new InstanceWorld();
  const { instance } = await world.create({ ...job, run: { module: "mail.js" } });
  instance.start();
  await world.advance(100);
  const rules = world.processes.started[0]?.options.command.find((word) => word.startsWith("{"));
  const policy = new RestartPolicy(JSON.parse(rules ?? "").restart, () => 0);
  expect([0, 60_000, 120_000].map((ms) => policy.next(ms, 0))).toEqual([500, 1_000, undefined]);
});
