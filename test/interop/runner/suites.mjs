// Lists the suites and their resource needs. Every script in test/interop is a suite, even without
// an entry here, apart from those in `notSuites`. Shared code belongs in subdirectories.
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { root } from "../../../tools/support.mjs";
import { hasNetworkNamespaces } from "../go-suites/network-namespace.mjs";

const folder = join(root, "test/interop");
const notSuites = [
  "run",
  "projects",
  "global-setup",
  "test-files",
  "cache-lock",
  "binaries",
  "packages",
  "go",
  "etcd-process",
];

/**
 * etcd's test programs use fixed ports, so they exclude each other unless each gets its own network
 * namespace.
 */
const fixedPorts = hasNetworkNamespaces() ? undefined : "the ports of etcd's tests";

/**
 * Settings by suite, in start order with the longest first:
 *
 * - `cores`: the average number of busy cores, taken from the runner's report.
 * - `parts`: the number of jobs that the suite is split into. Each uses `cores`.
 * - `holds`: a resource that the suite needs exclusively.
 * - `long`: the suite's arguments under --long.
 * - `hasPrograms`: whether the suite runs programs from ../programs.
 * - `go`: the module in ../go that the suite needs in addition to etcd.
 * - `alone`: a pattern for the tests that need the whole machine.
 */
const suiteSettings = {
  // This suite runs alone. Its result is inconclusive unless a cluster answers 100 requests in its
  // first second, each within 200 ms.
  robustness: { cores: Number.POSITIVE_INFINITY, long: ["--count=3"], go: "etcd-tests" },
  // This suite runs alone, because a stopping leader has only 5 s to finish thousands of writes.
  adapters: { cores: Number.POSITIVE_INFINITY },
  // etcd's tests count the start of a cluster against their deadlines. The test in `alone` also
  // sleeps for half of its 14 seconds.
  common: {
    cores: 0.6,
    parts: 2,
    holds: fixedPorts,
    alone: "^TestMemberRemove$",
    go: "etcd-tests",
  },
  // The first two tests in `alone` allow etcdctl only 100 ms to start and join a queue. The others
  // start so many processes at once that the tests of `common` would miss their deadlines.
  e2e: {
    cores: 0.6,
    holds: fixedPorts,
    long: ["--all"],
    go: "etcd-tests",
    alone: "^Test(CtlV3Elect|CtlV3Lock|TLSClusterOf5.*|CurlV3_MaxStreams.*(Large|_TLS_Medium))$",
  },
  // The test in `alone` allows a server that has just started only 100 ms for each compaction cycle.
  kubernetes: { cores: 0.4, go: "kubernetes", alone: "^TestCompact$" },
  mixed: { cores: 0.3 },
  cli: { cores: 0.7 },
  soak: { cores: 0.7, long: ["--minutes=20"] },
  "disk-soak": { cores: 0.4, long: ["--minutes=30"] },
  repair: { cores: 0.5 },
  porcupine: { cores: 0.5, go: "porcupine" },
  "cli-admin": { cores: 0.5 },
  starting: { cores: 0.4 },
  members: { cores: 0.2 },
  scheduler: { cores: 0.3 },
  auth: { cores: 0.5, long: ["--steps", "2000"] },
  migrate: { cores: 0.4 },
  property: { cores: 0.2, long: ["--runs=600"] },
  dashboard: { cores: 0.6 },
  backup: { cores: 0.6 },
  "front-door": { cores: 0.2, long: ["--latest"] },
  peer: { cores: 0.2 },
  bbolt: { cores: 0.7 },
  snapshot: { cores: 0.7 },
  native: { cores: 1.2 },
  "raft-random": { cores: 0.9, holds: ".cache/raft", long: ["4000"] },
  "grpc-client": { cores: 0.9, hasPrograms: true, go: "judges" },
  conformance: { cores: 1.2, hasPrograms: true, go: "judges" },
  "grpc-server": { cores: 0.9, hasPrograms: true, go: "judges" },
  "grpc-js": { cores: 1 },
  h2spec: { go: "judges" },
  reflection: { go: "judges" },
  matrix: { hasPrograms: true },
  "raft-transcripts": { holds: ".cache/raft" },
};

/**
 * The suites that `npm run test:release` runs. They are slow to run or to build, and their subjects
 * rarely change. `.ci/run` runs all others.
 */
const releaseSuites = [
  // These check etcd's flags and API, and the growth of memory over minutes.
  ...["common", "e2e", "soak"],
  // This checks what the Kubernetes API server expects of its storage.
  "kubernetes",
  // These check repairs over minutes, and beside etcd and an earlier release, which must be built.
  ...["disk-soak", "repair"],
  // These check the gRPC library and the native protocol against other implementations.
  ...["conformance", "grpc-client", "grpc-js", "grpc-server", "h2spec", "native", "reflection"],
  // These repeat on etcd what `npm run test:all` checks on Portal.
  ...["dashboard", "scheduler", "services"],
];

/** Returns the names of the suites in the group "ci" or "release", or of all, in start order. */
export function listSuites(group) {
  if (![undefined, "ci", "release"].includes(group))
    throw new Error(`the group must be ci or release, got ${group}`);
  const scripts = readdirSync(folder)
    .filter((file) => /^[^.]+\.mjs$/.test(file))
    .map((file) => file.slice(0, -".mjs".length))
    .filter((name) => !notSuites.includes(name));
  return scripts.filter(
    (name) => group === undefined || releaseSuites.includes(name) === (group === "release"),
  );
}

/** Returns the modules in ../go whose programs a suite runs. */
export function goModulesOf(suite) {
  return ["etcd"].concat(suiteSettings[suite]?.go ?? []);
}

/** Returns whether a suite needs the programs in ../programs to be built. */
export function needsPrograms(suite) {
  return suiteSettings[suite]?.hasPrograms === true;
}

/** Splits a suite into the jobs that run it. */
export function jobsOf(suite, { isLong }) {
  const { cores = 0.5, parts = 1, holds, long = [], alone } = suiteSettings[suite] ?? {};
  const job = {
    name: suite,
    script: join(folder, `${suite}.mjs`),
    args: isLong ? long : [],
    cores,
    holds,
  };
  if (alone === undefined) return partsOf(job, parts);
  return [
    ...partsOf({ ...job, args: [...job.args, `--skip=${alone}`] }, parts),
    { ...job, name: `${suite}, alone`, args: [`--run=${alone}`], cores: Number.POSITIVE_INFINITY },
  ];
}

function partsOf(job, parts) {
  if (parts === 1) return [job];
  return Array.from({ length: parts }, (_, index) => {
    const part = `${index + 1}/${parts}`;
    return { ...job, name: `${job.name} ${part}`, args: [...job.args, `--part=${part}`] };
  });
}
