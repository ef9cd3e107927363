import picocolors from "picocolors";
import { expect, test } from "vitest";
import { mergeLoads } from "../../operations/load/merge-loads.ts";
import { sampleLoad } from "../../operations/load/testing/sample-load.ts";
import { topLines } from "./top-view.ts";

function lines(callers: Parameters<typeof sampleLoad>[0], columns: number, rows: number) {
  const tables = mergeLoads([sampleLoad(callers)], { order: "load", maxRows: 100 });
  const missing = [{ name: "b", problem: "it has not started" }];
  const report = { ...tables, at: 0, members: ["a"], missing };
  return topLines(report, picocolors.createColors(false), { columns, rows });
}

test("shows every column and a caller's prefix in 80 columns", () => {
  const counts = { calls: 999.7, writes: 0.02, sentBytes: 123e6, timeMs: 2_500, watches: 7 };
  const shown = lines({ apiserver: { "/registry/example.com/widgets/": counts } }, 80, 24);
  expect(shown.join("\n")).toMatchInlineSnapshot(`
    "Load per second on 1 of 2 members, over the last 1 s. Press q to quit.
    b is missing: it has not started

    CALLS WRITE    IN   OUT  TIME WATCH GRANT RENEW REFUSE  CALLER
       1k   0.1     - 123MB  2.5s     7     -     -      -  apiserver@10.0.0.1
                                  (grpc-go/1.71.0) on /registry/example.com/widgets/

    CALLS WRITE    IN   OUT  TIME WATCH GRANT RENEW REFUSE  PREFIX
       1k   0.1     - 123MB  2.5s     7     -     -      -  /registry/example.com/
       1k   0.1     - 123MB  2.5s     7     -     -      -    …/widgets/
       1k   0.1     - 123MB  2.5s     7     -     -      -  (total)"
  `);
});

test.each([
  [40, 16],
  [80, 24],
  [200, 50],
])("fits both tables into %i columns and %i rows", (columns, rows) => {
  const callers = Array.from({ length: 60 }, (_, n) => [
    "u".repeat(5 * n),
    { [`a/${"b".repeat(n)}/c/`]: { calls: n } },
  ]);
  const shown = lines(Object.fromEntries(callers), columns, rows);
  expect(shown.length).toBeLessThanOrEqual(rows);
  expect(shown.filter((line) => line.length > columns)).toEqual([]);
  expect(shown.join("\n")).toMatch(/CALLER \([1-9]\d* of 60\).*PREFIX \([1-9]\d* of 60\)/s);
});

test("allows two columns for a wide character", () => {
  const shown = lines({ ["名".repeat(30)]: { "a/": { calls: 1 } } }, 80, 24);
  expect(shown.join("\n")).toMatch(/名.*….*on a\//);
  expect(shown.filter((line) => line.replaceAll("名", "xx").length > 80)).toEqual([]);
});
