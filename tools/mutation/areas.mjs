// Lists the folders that are mutated and the tests that judge their mutants.
import { isolationOf, isTestCode, isTestFile, kindOf } from "../test/kinds.mjs";

const authTests = [
  "src/store/member/apply/apply-auth",
  "src/store/server/auth-",
  "src/store/server/client-tls",
  "src/store/server/member-auth",
  "src/store/server/member-tokens",
  "src/store/server/open-streams",
  "test/fuzz/auth",
];

const repairTests = [
  "src/store/member/damage/",
  "src/store/member/repair",
  "src/store/server/replica-host",
  "sim/repair/",
];

/** Each folder, with the path prefixes of the tests that run in addition to its own. */
export const areas = {
  "src/store/auth/": ["src/store/api/auth/", ...authTests],
  "src/store/api/auth/": authTests,
  "src/store/raft/": ["src/store/member/log/", "src/store/member/loop/", "sim/raft/"],
  "src/store/wal/": [
    "src/store/member/log/log-writer",
    "src/store/member/housekeeping/log-release",
    "src/store/member/membership/force-new-cluster",
    "sim/storage",
    "test/contracts/durable-directories",
  ],
  "src/store/lease/": [
    "src/store/api/lease/",
    "src/store/member/apply/apply-auth",
    "src/store/member/apply/large-entries",
    "src/store/member/apply/state-machine",
    "src/store/member/leases/",
    "src/store/member/replica/member-replica",
  ],
  "src/store/member/log/": ["src/store/member/loop/", ...repairTests],
  "src/store/member/damage/": repairTests,
  "src/store/member/state-transfer/": repairTests,
  // Without a slash, this also matches repair-loop.ts and repairing-member.ts.
  "src/store/member/repair": repairTests,
  "src/operations/salvage/": ["src/cli/backup/snapshot-salvage"],
};

/** Returns an area's sources, except the entry points of threads, which bypass the loader. */
export function sourcesOf(area, repository) {
  return repository.files.filter(
    (path) => path.startsWith(area) && /(?<!-thread)\.ts$/.test(path) && !isTestCode(path),
  );
}

/** Returns an area's tests, except those that start programs or mock modules. */
export function testsOf(area, repository) {
  return repository.files.filter(
    (path) =>
      [area, ...areas[area]].some((prefix) => path.startsWith(prefix)) &&
      isTestFile(path) &&
      kindOf(path) !== "process" &&
      isolationOf(path, repository.read(path)) !== "source",
  );
}
