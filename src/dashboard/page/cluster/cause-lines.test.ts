import { expect, test } from "vitest";
import type { ClusterTick } from "../../api.ts";
import { causeLines } from "./cause-lines.ts";

test("each cause that occurred gets a line, which is zero while members report none of it", () => {
  const ticks = [
    { at: 1, members: { a: { "paused gc": 0.1, "slow peer": 2 }, b: { "paused gc": 0.3 } } },
    { at: 2, members: {} },
    { at: 3, members: { a: { cpu: 1 }, b: { "paused flush": 0.5 } } },
  ] as unknown as ClusterTick[];
  expect(causeLines(ticks, "paused", Math.max)).toEqual([
    { label: "flush", values: [0, null, 0.5] },
    { label: "gc", values: [0.3, null, 0] },
  ]);
});
