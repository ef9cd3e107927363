// Checks the history that clients recorded against the state of a real cluster:
//
// 1. Every member stores the same changes.
// 2. Every call is consistent with the order that the revisions define.
// 3. Every key behaves as a linearizable register. This check is a search that ignores revisions.

import { EqualState } from "../../sim/checkers/equal-state.ts";
import type { Call, Violation } from "../../sim/checkers/history.ts";
import { checkLinearizable, partition } from "../../sim/checkers/linearizability.ts";
import { registerModel } from "../../sim/checkers/register-model.ts";
import { checkRevisionOrder } from "../../sim/checkers/revision-order.ts";
import type { Cluster } from "../support/cluster.mjs";
import { readChanges, registerCalls } from "../support/recorded-load.mjs";

/**
 * Returns one line in `problems` for each violation. `gaveUp` lists the keys for which the
 * linearizability search exceeded its budget.
 */
export async function checkHistory(cluster: Cluster, calls: readonly Call[]) {
  const violations: Violation[] = [];
  const report = (violation: Violation) => violations.push(violation);
  const equalState = new EqualState(report);
  const histories = await Promise.all(cluster.members.map((member) => readChanges(member)));
  for (const [index, { changes }] of histories.entries()) {
    const { name } = cluster.members[index] as { name: string };
    for (const [revision, events] of changes) equalState.noteChanges(revision, events, name);
  }
  const { changes, lastRevision } = equalState;
  checkRevisionOrder({ changes, lastRevision, calls }, report);
  const gaveUp = searchEachKey(calls, report);
  return { problems: violations.map(({ property, text }) => `${property}: ${text}`), gaveUp };
}

function searchEachKey(calls: readonly Call[], report: (violation: Violation) => void): string[] {
  const gaveUp: string[] = [];
  for (const [key, group] of partition(registerCalls(calls), (call) => call.key)) {
    const { verdict } = checkLinearizable(registerModel, group);
    if (verdict === "gaveUp") gaveUp.push(key);
    if (verdict !== "violated") continue;
    report({
      property: "linearizable",
      text: `the ${group.length} calls on ${key} have no valid linearization`,
    });
  }
  return gaveUp;
}
