// Bugs that are planted in the repair, to test the damage scenarios and the oracle. The rules for a
// member in doubt are mostly planted in Raft groups, whose seeds are far cheaper.

import type { MemberDependencies } from "../../src/store/member/open-member.ts";
import { DatabaseRebuild } from "../../src/store/member/repair/database/database-rebuild.ts";
import { AbsenceTracker } from "../../src/store/raft/doubt/absences.ts";
import { Doubt } from "../../src/store/raft/doubt/doubt.ts";
import type { RawNode } from "../../src/store/raft/raw-node.ts";
import type { ClusterSeedOptions } from "../cluster.ts";
import type { Machine } from "../machine.ts";
import { RaftMember } from "../raft/raft-member.ts";
import type { Scenario } from "../repair/damage-nemesis.ts";
import type { PlantedClusterBug } from "./cluster-bugs.ts";
import { replaceMethod } from "./patch.ts";
import type { PlantedRaftBug } from "./raft-bugs.ts";

class ForgetsDoubt extends RaftMember {
  override crash(): void {
    super.crash();
    this.doubt = undefined;
  }
}

class KeepsTerm extends RaftMember {
  protected override createNode(): RawNode {
    const { doubt } = this;
    if (doubt?.term) this.doubt = { ...doubt, term: doubt.term - 1 };
    return super.createNode();
  }
}

class TrustsOldTerm extends RaftMember {
  protected override createNode(): RawNode {
    if (this.doubt) this.doubt.term ??= this.storage.initialState().hardState.term;
    return super.createNode();
  }
}

class DropsRemnants extends RaftMember {
  protected override createNode(): RawNode {
    const { doubt } = this;
    this.doubt = doubt && { ...doubt, remnants: new Map() };
    const node = super.createNode();
    // The ledger must still see the remnants on the disk.
    this.doubt = doubt;
    return node;
  }
}

/** Makes a member in doubt support a candidate despite the verdicts that `isIgnored` selects. */
function ignoring(isIgnored: (verdict: ReturnType<Doubt["judge"]>) => boolean): () => void {
  return replaceMethod(
    Doubt,
    "judge",
    (original) =>
      function (this: Doubt, ...values) {
        const verdict = original.apply(this, values);
        return isIgnored(verdict) ? { kind: "complete", proof: "knownEnd" } : verdict;
      },
  );
}

function askingOnlyMajority(): () => void {
  return replaceMethod(
    Doubt,
    "otherVoters",
    (original) =>
      function (this: Doubt, ...values) {
        const others = original.apply(this, values);
        const answered = others.filter((id) => this.answers.has(id));
        return 2 * answered.length >= others.length ? answered : others;
      },
  );
}

export const plantedDoubtBugs: readonly PlantedRaftBug[] = [
  {
    name: "the doubt is forgotten at a restart",
    likelySeed: 11,
    maxSeeds: 100,
    memberClass: ForgetsDoubt,
  },
  {
    name: "a member in doubt stays in its term",
    likelySeed: 11,
    maxSeeds: 100,
    memberClass: KeepsTerm,
  },
  {
    name: "a wiped member does not ask for the term",
    likelySeed: 20,
    maxSeeds: 100,
    memberClass: TrustsOldTerm,
  },
  { name: "remnants are not exchanged", likelySeed: 6, maxSeeds: 300, memberClass: DropsRemnants },
  {
    name: "reports from a majority suffice",
    likelySeed: 20,
    maxSeeds: 300,
    plant: askingOnlyMajority,
  },
  {
    name: "an entry that is damaged everywhere is given up",
    likelySeed: 71,
    maxSeeds: 500,
    plant: () => ignoring(({ kind }) => kind === "lost"),
  },
].map((bug) => ({ ...bug, losesLogs: true }));

function only(scenario: Scenario, plant?: ClusterSeedOptions["plant"]): ClusterSeedOptions {
  const more = { checksAvailability: false, absentVoterTimeoutMs: 0 };
  return {
    faults: ["wallClock"],
    repair: { scenarios: [scenario], limit: "heals", ...more },
    plant,
  };
}

const withMinorityAway: ClusterSeedOptions = {
  faults: ["wallClock"],
  repair: { scenarios: ["powerCut"], checksAvailability: true, absentVoterTimeoutMs: 2000 },
};

function hidingDoubtMarkers(
  dependencies: MemberDependencies,
  machine: Machine,
): MemberDependencies {
  for (const { path } of machine.disk.files("visible"))
    if (path.includes("/doubt-")) machine.disk.erase(path);
  return dependencies;
}

function withoutCreationTimes({ disk, ...others }: MemberDependencies): MemberDependencies {
  return { ...others, disk: { ...disk, createdAt: async () => undefined } };
}

/** Discards the writes to the WAL's segments while the member's database is being repaired. */
function withIdleWitness(
  { disk, ...others }: MemberDependencies,
  machine: Machine,
): MemberDependencies {
  const open: typeof disk.open = async (path, mode) => {
    const file = await disk.open(path, mode);
    const isWitness =
      machine.state === "repairing" &&
      machine.repairStatus.damages.some(({ kind }) => kind === "database");
    return isWitness && /\/wal\//.test(path) ? { ...file, write: async () => {} } : file;
  };
  return { ...others, disk: { ...disk, open } };
}

/** Hides all but the first file of each flush or compaction from the scrubber. */
function skippingTables(dependencies: MemberDependencies): MemberDependencies {
  const { databases } = dependencies;
  if (databases === undefined) return dependencies;
  const open = databases.open.bind(databases);
  databases.open = async (path, options) => {
    const backend = await open(path, options);
    const list = backend.tableFiles?.bind(backend);
    backend.tableFiles = () =>
      new Map([...(list?.() ?? [])].filter(([file]) => file.endsWith("-0")));
    return backend;
  };
  return dependencies;
}

export const plantedRepairBugs: readonly PlantedClusterBug[] = [
  {
    name: "the witness acknowledges without writing",
    likelySeed: 25,
    maxSeeds: 100,
    options: only("witnessInQuorum", withIdleWitness),
  },
  {
    name: "the scrubber skips files",
    likelySeed: 14,
    maxSeeds: 100,
    options: only("oneMember", skippingTables),
  },
  {
    name: "a member in doubt votes normally",
    likelySeed: 3,
    maxSeeds: 50,
    options: only("bareMajority"),
    plant: () => ignoring(() => true),
  },
  {
    name: "the doubt's marker does not survive a restart",
    likelySeed: 8,
    maxSeeds: 50,
    options: only("bareMajority", hidingDoubtMarkers),
  },
  {
    name: "a copy that was put back goes unnoticed",
    likelySeed: 26,
    maxSeeds: 100,
    options: only("bareMajority", withoutCreationTimes),
  },
  {
    name: "no member rebuilds its database",
    likelySeed: 1,
    maxSeeds: 50,
    options: only("allDatabases"),
    plant: () =>
      replaceMethod(DatabaseRebuild, "prepare", () => () => Promise.reject(new Error("planted"))),
  },
  {
    name: "a leader does not record absent voters",
    likelySeed: 2,
    maxSeeds: 50,
    options: withMinorityAway,
    plant: () => replaceMethod(AbsenceTracker, "onSilent", () => () => {}),
  },
];
