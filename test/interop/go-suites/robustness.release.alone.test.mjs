// Runs the scenarios of etcd's robustness suite that have a fixed fault and that CI omits.
import { expect, test } from "vitest";
import { patternOf } from "./go-test.mjs";
import {
  ciScenarios,
  declareScenarios,
  exploratoryScenarios,
  releaseScenarios,
  runRobustness,
} from "./robustness.mjs";

test("the lists name every scenario of the suite", async (context) => {
  // Go cannot list subtests, so this skips the known ones and expects that no other runs.
  const known = [...ciScenarios, ...releaseScenarios, ...exploratoryScenarios]
    .map(patternOf)
    .join("|");
  const { verdicts } = await runRobustness(context, `-test.skip=${known}`);
  expect(Object.fromEntries(verdicts)).toEqual({
    TestRobustnessExploratory: "PASS",
    TestRobustnessRegression: "PASS",
  });
});

declareScenarios(releaseScenarios);
