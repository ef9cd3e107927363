import { expect, test } from "vitest";
import { fillTables } from "./benchmark-tables.mjs";

const marker = "<!-- results: times -->";
const rows = {
  Steady: { value: { peer: [10, 20, 40], portal: [5, 11, 20], commit: [1] } },
  Unsteady: { value: { peer: [10, 10, 10], portal: [5, 10, 20] } },
  Once: { value: { peer: [10], portal: [5] } },
  Alone: { value: { portal: [5, 6, 7] } },
};
const fill = (layout) =>
  fillTables(
    `${marker}\n| stale |\n\n| other |\n`,
    { times: { heading: "Task", ...layout } },
    { tasks: { rows } },
  );

test("replaces only the marked table, and shows each row's spread", () => {
  expect(fill({ section: "tasks" })).toBe(`${marker}
| Task | etcd | Portal | Ratio |
|---|--:|--:|--:|
| Steady | 20 | 11 | 0.50 (0.50–0.55) |
| Unsteady | 10 | 10 | 1.00 (0.50–2.00) † |
| Once | 10 | 5 | 0.50 |
| Alone |  | 6 (5–7) † |  |

| other |
`);
});

test("fails if a section no longer has a row", () => {
  expect(() => fill({ rows: [["Renamed", "tasks"]] })).toThrow('no row "Renamed"');
});

test("shows the commit that was measured beside the peer, and fails without one", () => {
  const fillRow = (row) => fill({ commit: "Old", rows: [[row, "tasks"]] });
  expect(fillRow("Steady")).toContain("| Steady | 20 | 11 | 0.50 (0.50–0.55) | 1 | 5.00 |");
  expect(() => fillRow("Once")).toThrow("measure it with --beside");
});
