import { expect, test } from "vitest";
import { ManualClock } from "../../../io/testing/manual-clock.ts";
import { MemoryDisk } from "../../../io/testing/memory-disk.ts";
import { usageView } from "../../commands/monitoring/read-usage.ts";
import type { UsagePoints } from "../../shared/model/agent-requests.ts";
import { UsageHistory } from "./usage-history.ts";

test("keeps a day of history across a restart, with a gap for the downtime, and then expires it", async () => {
  const world = { disk: new MemoryDisk(1), clock: new ManualClock() };
  const first = new UsageHistory("/data", world);
  for (let reading = 0; reading < 10_000; reading++) {
    world.clock.advance(10_000);
    first.recordInstances([{ worker: "web", cpuUsed: reading % 2, memoryBytes: reading % 30 }]);
  }
  await first.save();
  world.clock.advance(3_600_000);
  const second = new UsageHistory("/data", world);
  const points = await second.read({ worker: "web", span: "day" });
  expect(points).toHaveLength(288);
  const { cpuUsed, memoryBytes } = usageView(
    new Map([["one", points]]),
    "day",
    world.clock.wallNow(),
  );
  expect([cpuUsed[0], memoryBytes[0], cpuUsed.indexOf(null)]).toEqual([0.5, 29, 288 - 12]);
  world.clock.advance(86_400_000);
  await second.save();
  expect(await world.disk.list("/data/usage")).toEqual([]);
});

test("omits the current step until all agents have a reading for it", () => {
  const points = (...times: number[]): UsagePoints => times.map((at) => [at, 1, 1, 1]);
  const answers = new Map([
    ["a", points(15_000, 30_000)],
    ["b", points(15_000)],
  ]);
  expect(usageView(answers, "hour", 31_000).cpuUsed.slice(-2)).toEqual([2, null]);
});
