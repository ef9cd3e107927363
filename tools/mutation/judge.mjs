// Decides whether the tests kill a mutant.
import { digest } from "./mutants.mjs";

/**
 * Returns "killed", "hung", "survived", "unreached" or "undecided". Each of the `tests` has the
 * `costMs` and the `reached` mutants of its unmutated run. The `journal` holds earlier results, so
 * only the test files without one run. `run(mutant, tests)` runs a trial, with or without a mutant.
 */
export async function judge(mutant, tests, { journal, run }) {
  const keyOf = (test) => digest(mutant.id, mutant.version, test.version);
  const reaching = tests
    .filter(({ reached }) => reached.includes(mutant.id))
    .map((test) => ({ ...test, maxCostMs: 3 * test.costMs + 2_000 }));
  if (reaching.length === 0) return "unreached";
  const verdict = () => {
    const outcomes = reaching.map((test) => journal.get(keyOf(test))?.outcome);
    if (outcomes.includes("failed")) return "killed";
    return outcomes.includes("stopped") ? "hung" : "survived";
  };
  const isBeside = ({ path }) => path === mutant.path.replace(/\.ts$/, ".test.ts");
  const untried = reaching
    .filter((test) => journal.get(keyOf(test)) === undefined)
    .sort((a, b) => isBeside(b) - isBeside(a) || a.costMs - b.costMs);
  if (verdict() !== "survived" || untried.length === 0) return verdict();

  for (const [index, { outcome, reason }] of (await run(mutant, untried)).entries()) {
    const test = untried[index];
    if (outcome === "stopped") {
      // A busy disk or thread pool adds idle time. Blame the mutant only if the unmutated code
      // stays well within the same limit right now.
      const [control] = await run(undefined, [{ ...test, maxCostMs: test.maxCostMs / 2 }]);
      if (control.outcome !== "passed") return "undecided";
    }
    journal.set(keyOf(test), { mutant: mutant.id, test: test.path, outcome, reason });
  }
  return verdict();
}
