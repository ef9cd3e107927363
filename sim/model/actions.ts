// Lists what can happen to a member between two rounds. The history's budgets restrict this further.

import type { View } from "./observe.ts";
import { type Action, baseIndexOf, type Fault, type FaultKind, type Scenario } from "./scenario.ts";

export function actionsOf(view: View, scenario: Scenario): Action[] {
  if (view.id === scenario.down || scenario.actors?.every((id) => id !== view.id)) return [];
  const baseIndex = baseIndexOf(scenario);
  const actions = view.role === "leader" ? leaderActions(view, scenario) : timeouts(view, scenario);
  if (view.stalledWrites > 0) actions.push({ kind: "finishWrites" });
  if (view.isStoringAbsences) actions.push({ kind: "storeAbsences" });
  const isTarget = scenario.targets?.some((id) => id === view.id) ?? true;
  const kinds = (isTarget && scenario.kinds) || [];
  if (kinds.includes("restored") && !view.backup) actions.push({ kind: "backup" });
  const crashes = [
    { kind: "restart" } as const,
    ...kinds.flatMap((kind) => faultsOf(kind, view, baseIndex)),
  ];
  actions.push(...crashes);
  if (scenario.losesCommit && view.disk.hardState.commit > baseIndex)
    actions.push(...crashes.map((crash) => ({ ...crash, losesCommit: true })));
  return actions;
}

function leaderActions(view: View, scenario: Scenario): Action[] {
  const actions: Action[] = [{ kind: "heartbeat" }, { kind: "write" }];
  if (scenario.change) actions.push({ kind: "change" });
  const others = view.voters.filter((id) => id !== view.id);
  // Without records, a quorum check matters only if it fails.
  const silentSets = scenario.absences ? subsetsOf(others).slice(1) : [others];
  return [...actions, ...silentSets.map((silent) => ({ kind: "checkQuorum", silent }) as const)];
}

function timeouts(view: View, { wait = "unlimited", endsOffers, absences }: Scenario): Action[] {
  const actions: Action[] = [{ kind: "campaign" }];
  if (!view.isInDoubt) return actions;
  actions.push({ kind: "inquire" });
  if (endsOffers && view.knowsRemnants) actions.push({ kind: "endOffers" });
  if (wait !== "unlimited" || absences) actions.push({ kind: "endWait" });
  // If every voter must answer, a forgotten answer is the same as one that never arrived.
  else return actions;
  return [...actions, ...view.answered.map((peer) => ({ kind: "expire", peer }) as const)];
}

function faultsOf(kind: FaultKind, { disk, backup }: View, baseIndex: number): Fault[] {
  if (kind === "cut" || kind === "gap")
    return disk.entries.slice(baseIndex).map(({ index }) => ({ kind, index }));
  return kind === "restored" && !backup ? [] : [{ kind }];
}

/** The first subset is the empty one. */
export function subsetsOf<Item>(items: readonly Item[]): Item[][] {
  const subsets: Item[][] = [[]];
  for (const item of items) subsets.push(...subsets.map((subset) => [...subset, item]));
  return subsets;
}
