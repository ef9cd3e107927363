import { setImmediate } from "node:timers/promises";
import { expect, test } from "vitest";
import { SerialQueue } from "./serial-queue.ts";

test("a task waits for the previous one and is not affected by its failure", async () => {
  const turns = new SerialQueue();
  let hasEnded = false;
  const first = turns.run(async () => {
    await setImmediate();
    hasEnded = true;
    throw new Error("no space");
  });
  expect(await turns.run(async () => hasEnded)).toBe(true);
  await expect(first).rejects.toThrow("no space");
});
