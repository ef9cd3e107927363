// Runs clusters that stay slow, and checks that they find a planted retry bug. More seeds run with
// `npm run sim -- --ci`.

import { expect, it, onTestFinished } from "vitest";
import { ReadRounds } from "../../src/store/member/loop/read-rounds.ts";
import { byLength, isLong, isShort } from "../../test/support/length.ts";
import { replaceGetter, replaceMethod } from "../planted/patch.ts";
import { lastTestedSeed } from "../tested-seeds.ts";
import { runSlowSeed } from "./slow-world.ts";

const length = byLength({ short: 1, full: 1, long: lastTestedSeed.slow });

it.each(Array.from({ length }, (_, at) => at + 1))("serves with seed %i", async (seed) => {
  const { violation, counts } = await runSlowSeed(seed);
  expect(violation, `npm run sim -- --slow --seed ${seed}`).toBeUndefined();
  expect(counts.calls).toBeGreaterThan(100);
});

it.skipIf(isShort).each([
  ["distantFollower", "lostDirectory", 2],
  ["distantLeader", "damagedTable", 14],
  ["narrowLinks", "join", 30],
] as const)("with %s, finishes %s", async (slowness, procedure, seed) => {
  const { violation } = await runSlowSeed(seed, { slowness, procedure });
  expect(violation).toBeUndefined();
});

it.runIf(isLong)("produces the same run each time", async () => {
  const first = await runSlowSeed(3, { recordsEvents: true });
  const again = await runSlowSeed(3, { recordsEvents: true });
  expect([again.eventLog.lines(), again.counts]).toEqual([first.eventLog.lines(), first.counts]);
});

it.skipIf(isShort)("notices if the retry of a read discards the earlier answer", async () => {
  const rounds = new WeakMap<ReadRounds, { context: Uint8Array; sentMs: number }>();
  // Only one round is in flight, and another one replaces it after 500 ms.
  onTestFinished(
    replaceMethod(
      ReadRounds,
      "nextRequest",
      (original) =>
        function (this: ReadRounds, sentMs) {
          const round = rounds.get(this);
          if (round && sentMs < round.sentMs + 500) return undefined;
          const context = original.call(this, sentMs);
          if (context) rounds.set(this, { context, sentMs });
          return context;
        },
    ),
  );
  onTestFinished(replaceGetter(ReadRounds, "queuedUntilMs", () => Number.POSITIVE_INFINITY));
  onTestFinished(
    replaceMethod(
      ReadRounds,
      "confirm",
      (original) =>
        function (this: ReadRounds, context, index) {
          const round = rounds.get(this);
          if (!round || Buffer.compare(round.context, context) !== 0) return;
          rounds.delete(this);
          original.call(this, context, index);
        },
    ),
  );
  const { violation } = await runSlowSeed(2, { slowness: "distantLeader", severity: 1 });
  expect(violation?.text).toMatch(/^"get .*request timed out/);
});
