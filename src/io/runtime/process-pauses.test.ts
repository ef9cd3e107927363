import { expect, test } from "vitest";
import { collectConcurrently } from "./collect-garbage.ts";
import { eventLoopProbe, observeCollections } from "./process-pauses.ts";

test.each([
  ["one long turn", { elapsedMs: 100, idleMs: 10, turns: 3 }, [90]],
  ["time-sliced work", { elapsedMs: 100, idleMs: 0, turns: 500 }, []],
  ["a loop that mostly waits", { elapsedMs: 10_000, idleMs: 9_800, turns: 100 }, []],
])("the probe judges %s", (_, { elapsedMs, idleMs, turns }, expected) => {
  const counters = { idleTime: 0, uvMetricsInfo: { loopCount: 0 } };
  const blocks: number[] = [];
  const probe = eventLoopProbe((_, tookMs) => blocks.push(tookMs), counters);
  probe(5000);
  counters.idleTime += idleMs;
  counters.uvMetricsInfo.loopCount += turns;
  probe(5000 + elapsedMs);
  expect(blocks).toEqual(expected);
});

test("the probe reports nothing on a runtime without the counters", () => {
  const probe = eventLoopProbe(() => expect.unreachable(), {});
  probe(0);
  probe(1000);
});

test("a garbage collection is reported with its age and duration", async () => {
  const ended = new AbortController();
  const reported = new Promise<number[]>((resolve) =>
    observeCollections((...pause) => resolve(pause), ended.signal),
  );
  await collectConcurrently();
  const [startedAgoMs = 0, tookMs = 0] = await reported;
  ended.abort();
  expect(tookMs).toBeGreaterThan(0);
  expect(startedAgoMs).toBeGreaterThanOrEqual(tookMs);
});
