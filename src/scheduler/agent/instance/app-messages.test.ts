// Tests that text from a program cannot grow an instance's state without limit, or forge lines.
import { expect, test } from "vitest";
import { InstanceWorld } from "./testing/instance-world.ts";

test("a progress message stays on one line", async () => {
  const world = new InstanceWorld();
  const { instance } = await world.create();
  instance.start();
  await world.advance(100);
  instance.receive({ type: "progress", text: "ok\nblog/0 has failed\x1b[2J" });
  expect(instance.facts.message).toBe("ok\\nblog/0 has failed\\x1b[2J");
});

test("a check's huge error is shortened", async () => {
  const world = new InstanceWorld();
  world.network = { ...world.network, connect: () => Promise.reject(new Error("\0".repeat(1e6))) };
  const { instance } = await world.create({ checks: { ready: { probe: { tcp: "127.0.0.1:1" } } } });
  instance.start();
  await world.advance(1_000);
  expect(instance.facts.message.slice(0, 11)).toBe("not ready: ");
  expect(JSON.stringify(instance.facts).length).toBeLessThan(4_000);
});
