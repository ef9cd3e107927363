import { expect, test } from "vitest";
import { root } from "../../tools/support.mjs";
import { findExcesses, readBudgets } from "./budgets.mjs";
import { countWork } from "./count-work.mjs";

test.runIf(process.platform === "linux")("common calls stay within their budgets", async () => {
  const [counts, budgets] = [await countWork(root), readBudgets()];
  const advice = "Remove the new work, or raise the budgets with `npm run bench -- counts --write`";
  expect(findExcesses(counts, budgets, ["calls", "promises"]), advice).toEqual([]);
  // A count that has lost sight of the code would pass too, and so would later growth.
  const slack = Object.keys(budgets).filter(
    (row) => !(counts[row]?.calls > 0.97 * budgets[row].calls),
  );
  expect(slack, "Lower the budgets with `npm run bench -- counts --write`").toEqual([]);
});
