// Bugs that are planted in the scheduler to test the simulator itself. They affect the planner's
// decisions, the lease guarantees between the store and the agent, and the handling of stale state.
// The simulator must find each bug within its stated number of seeds.

import { InstanceTraffic } from "../../src/scheduler/agent/traffic/instance-traffic.ts";
import { LostEndpoints } from "../../src/scheduler/agent/traffic/lost-endpoints.ts";
import { PlanBuilder } from "../../src/scheduler/planner/plan/plan-builder.ts";
import type { Condition } from "../../src/scheduler/shared/store/store.ts";
import { MemoryClient } from "../../src/scheduler/shared/store/testing/memory-client.ts";
import { MemoryStore } from "../../src/scheduler/shared/store/testing/memory-store.ts";
import type { SeedSearch } from "./find-seed.ts";
import { replaceMethod } from "./patch.ts";

export interface PlantedSchedulerBug extends SeedSearch {
  readonly name: string;
  /** Plants the bug and returns a function that removes it. */
  readonly plant: () => () => void;
}

/** Makes every commit ignore the conditions for which `isForgotten` returns true. */
function withoutConditions(isForgotten: (condition: Condition) => boolean): () => void {
  return replaceMethod(
    MemoryStore,
    "commit",
    (commit) =>
      function (this: MemoryStore, conditions, changes) {
        const kept = conditions.filter((condition) => !isForgotten(condition));
        return commit.call(this, kept, changes);
      },
  );
}

const keyOf = (condition: Condition) =>
  "missing" in condition ? condition.missing : condition.key;

export const plantedSchedulerBugs: readonly PlantedSchedulerBug[] = [
  {
    // Drop all four kinds of condition, because any one of them usually compensates for the
    // others.
    name: "the planner commits plans that are based on stale state",
    maxSeeds: 20,
    plant: () =>
      withoutConditions((one) =>
        ["claims/", "agents/", "planner/", "commit-fence"].some((kind) =>
          keyOf(one).startsWith(`scheduler/${kind}`),
        ),
      ),
  },
  {
    name: "leases expire early",
    maxSeeds: 20,
    plant: () =>
      replaceMethod(
        MemoryStore,
        "renew",
        (renew) =>
          function (this: MemoryStore, id) {
            // Acknowledge about half of the renewals without applying them.
            return this.revision % 2 === 0 ? renew.call(this, id) : 20_000;
          },
      ),
  },
  {
    name: "an agent that resumes its lease assumes that it never expires",
    maxSeeds: 20,
    likelySeed: 2,
    plant: () =>
      replaceMethod(
        MemoryClient,
        "resumeLease",
        (resume) =>
          async function (this: MemoryClient, id) {
            const lease = await resume.call(this, id);
            return (
              lease &&
              Object.defineProperty(lease, "safeUntilMs", { value: Number.POSITIVE_INFINITY })
            );
          },
      ),
  },
  {
    name: "an agent keeps the endpoint of a finished order",
    maxSeeds: 10,
    plant: () => replaceMethod(InstanceTraffic, "close", () => () => {}),
  },
  {
    name: "an agent drops its route to a web process whose agent is lost",
    maxSeeds: 100,
    likelySeed: 20,
    plant: () => replaceMethod(LostEndpoints, "note", () => () => {}),
  },
  {
    name: "the planner never stops an instance",
    maxSeeds: 10,
    likelySeed: 3,
    plant: () => replaceMethod(PlanBuilder, "stop", () => () => {}),
  },
];
