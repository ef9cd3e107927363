// Runs the scenarios of etcd's robustness suite that belong to CI. They need an idle machine, because
// a run is inconclusive unless the cluster answers 100 requests in its first second, each within 200 ms.
import { expect, test } from "vitest";
import { patternOf } from "./go-test.mjs";
import { ciScenarios, declareScenarios, releaseScenarios, runRobustness } from "./robustness.mjs";

test("the lists of CI and of the release name every scenario of the suite", async (context) => {
  // Go cannot list subtests, so this skips the known ones and expects that no other runs.
  const known = [...ciScenarios, ...releaseScenarios].map(patternOf).join("|");
  const { verdicts } = await runRobustness(context, `-test.skip=${known}`);
  expect(Object.fromEntries(verdicts)).toEqual({
    TestRobustnessExploratory: "PASS",
    TestRobustnessRegression: "PASS",
  });
});

declareScenarios(ciScenarios);
