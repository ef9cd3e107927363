import { setImmediate } from "node:timers/promises";
import { expect, test } from "vitest";
import { SerialQueue } from "./serial-queue.ts";

test("work waits for the one before, and does not share its failure", async () => {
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
