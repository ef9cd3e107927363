import { expect, test } from "vitest";
import type { MemberSample } from "../../api.ts";
import { plottedTicks } from "./plotted-ticks.ts";

function plotted(live: number[], history: number[]) {
  const tick = (seconds: number) => ({ at: seconds * 1000, members: { a: {} as MemberSample } });
  return plottedTicks(live.map(tick), history.map(tick), 600_000).map(({ at, members }) =>
    members.a ? at / 1000 : "gap",
  );
}

test("shows a gap between live samples unless the members' history covers it", () => {
  expect(plotted([1, 3, 200, 202], [])).toEqual([1, 3, "gap", 200, 202]);
  expect(plotted([1, 3, 200], [0, 60, 120, 180])).toEqual([1, 3, 60, 120, 180, 200]);
});

test("shows a gap for missing minutes and omits samples outside the time range", () => {
  expect(plotted([], [0, 120, 180, 660])).toEqual([120, 180, "gap", 660]);
});
