// Runs the scenarios of etcd's robustness suite, unmodified. Clients load a cluster of one or three
// members while the suite kills, partitions, slows down or replaces members, or triggers a failpoint.
// It then validates every response against the members' WALs.
//
// The suite has only two top-level tests, which loop over its scenarios. Each scenario is a test here.
import { describe, test } from "vitest";
import { byLength } from "../../support/length.ts";
import { runEtcdTests } from "./etcd-suite.mjs";
import { isOnEtcd, patternOf } from "./go-test.mjs";

/** An exploratory scenario injects a random fault, and a regression scenario a fixed one. */
const exploratory = (name) => `TestRobustnessExploratory/${name}`;
const regression = (name) => `TestRobustnessRegression/${name}`;

/** CI runs one fixed fault each for the log, the database and replication. */
export const ciScenarios = [
  regression("Issue14370"), // A crash before a WAL write.
  regression("Issue19179"), // A crash during compaction.
  regression("Issue15271"), // A partition that ends with a snapshot.
];

export const releaseScenarios = [
  regression("Issue14685"), // A crash during defragmentation.
  regression("Issue15220"), // A kill.
  regression("Issue18089"), // A delayed watch response.
  regression("Issue13766"),
  regression("Issue17529"),
  regression("Issue17780"),
  regression("Issue20221"),
];

/** These cannot be repeated, so they belong to the search and not to a gate. */
export const exploratoryScenarios = [
  exploratory("EtcdHighTraffic/ClusterOfSize1"),
  exploratory("EtcdHighTraffic/ClusterOfSize3"),
  exploratory("EtcdTrafficDeleteLeases/ClusterOfSize1"),
  exploratory("EtcdTrafficDeleteLeases/ClusterOfSize3"),
  exploratory("KubernetesHighTraffic/ClusterOfSize1"),
  exploratory("KubernetesHighTraffic/ClusterOfSize3"),
  exploratory("KubernetesLowTraffic/ClusterOfSize1"),
  exploratory("KubernetesLowTraffic/ClusterOfSize3"),
];

/** Matches the scenarios that set a named failpoint. A normal build of etcd has no failpoints. */
const needsFailpoints = /Issue(14370|14685|17529|17780|19179|18089)$/;
/** These match the failures after which a scenario is retried with a new history. */
const inconclusiveLines = [
  // The linearizability check did not finish within five minutes.
  /linearization: (Timeout|DeadlineExceeded)/,
  // The machine was too slow for the minimum request rate.
  /for test results to be reliable/,
  // The machine was too slow to make a partitioned member fall behind by a snapshot.
  /failed triggering failpoint, err: context deadline exceeded/,
  // For its report, the suite copies a running member's directory, in which tables can be deleted.
  /main_test\.go:\d+: \w+ member\/tables\/\S+: no such file or directory/,
];
/** Matches a real failure, which takes precedence over any inconclusive one. */
const violationLine =
  /(assumptions|linearization|watch|serializable): Failure|mismatch|nodes should be the same|^panic: /;
const retry = { count: 4, condition: /^The run is inconclusive/ };

/** Declares a test for each scenario. The suite chooses traffic at random, and takes no seed. */
export function declareScenarios(names) {
  describe.each(byLength({ short: [1], full: [1], long: [1, 2, 3] }))("round %i", () => {
    for (const name of names) {
      test(name, { retry, skip: isOnEtcd && needsFailpoints.test(name) }, async (context) => {
        const run = await runRobustness(context, `-test.run=${patternOf(name)}`);
        const cause = run.verdicts.get(name) === "FAIL" && inconclusiveCause(run.lines);
        if (cause) run.fail(`The run is inconclusive: ${cause}`);
        run.assertVerdict(name);
      });
    }
  });
}

export function runRobustness(context, selection) {
  return runEtcdTests(context, "robustness", [selection], { etcd: "etcd-with-endpoint" });
}

/** Returns the text that shows a failed run to be inconclusive, or undefined for a real failure. */
function inconclusiveCause(lines) {
  if (lines.some((line) => violationLine.test(line))) return undefined;
  return lines.flatMap((line) => inconclusiveLines.flatMap((cause) => cause.exec(line) ?? []))[0];
}
