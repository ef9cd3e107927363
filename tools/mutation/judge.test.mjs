import { expect, test } from "vitest";
import { judge } from "./judge.mjs";

const mutant = { id: "m", path: "a.ts", version: 1 };
const file = (path, costMs, reached = ["m"]) => ({ path, costMs, reached, version: path });

function trials(outcome, controlOutcome) {
  const ran = [];
  const run = async (tried, tests) => {
    if (tried) ran.push(...tests.map(({ path }) => path));
    return tests.map(() => ({ outcome: tried ? outcome : controlOutcome }));
  };
  return { journal: new Map(), run, ran };
}

test("runs the neighbouring file first, then the cheapest, and later only the new ones", async () => {
  const tests = [file("slow", 9), file("fast", 1), file("a.test.ts", 5), file("far", 1, [])];
  const dependencies = trials("passed");
  expect(await judge(mutant, tests.slice(3), dependencies)).toBe("unreached");
  expect(await judge(mutant, tests, dependencies)).toBe("survived");
  expect(await judge(mutant, [...tests, file("new", 1)], dependencies)).toBe("survived");
  expect(dependencies.ran).toEqual(["a.test.ts", "fast", "slow", "new"]);
});

test("tries a killed mutant again only if its module or its killer has changed", async () => {
  const dependencies = trials("failed");
  const killer = file("killer", 1);
  await judge(mutant, [killer], dependencies);
  expect(await judge(mutant, [killer, file("new", 1)], dependencies)).toBe("killed");
  expect(dependencies.ran).toHaveLength(1);
  await judge({ ...mutant, version: 2 }, [killer], dependencies);
  await judge(mutant, [{ ...killer, version: 2 }], dependencies);
  expect(dependencies.ran).toHaveLength(3);
});

test("blames a mutant for a hang only if the unmutated code finishes", async () => {
  const busy = trials("stopped", "stopped");
  expect(await judge(mutant, [file("a", 1)], busy)).toBe("undecided");
  expect(busy.journal.size).toBe(0);
  expect(await judge(mutant, [file("a", 1)], trials("stopped", "passed"))).toBe("hung");
});
