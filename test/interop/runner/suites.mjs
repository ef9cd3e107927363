// Which suites there are, and what each takes of a machine. Every script of the folder above is a suite, whether it
// has a row here or not; what suites share lies in folders.
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { root } from "../../../tools/support.mjs";
import { hasOwnNetwork } from "../support/own-network.mjs";

const folder = join(root, "test/interop");
const notSuites = ["run", "binaries", "packages"];

/** etcd's test programs have fixed ports, which matters unless each can have a network of its own. */
const fixedPorts = hasOwnNetwork() ? undefined : "the ports of etcd's tests";

/**
 * In the order in which they begin: the longest first. `cores`: how many it keeps busy on average, as the runner's
 * report tells. `parts`: it is run as so many jobs, each with these cores. `holds`: what it cannot share. `long`: its
 * arguments with --long. `hasPrograms`: see needsPrograms. `alone`: its tests that need the machine to themselves.
 */
const known = {
  // Alone: it wants 100 answers in a cluster's first second, each within 200 ms, or its history says nothing.
  robustness: { cores: Number.POSITIVE_INFINITY, long: ["--count=3"] },
  common: { cores: 0.5, parts: 2, holds: fixedPorts },
  // These two give etcdctl 100 ms to start and take its place in a queue.
  e2e: { cores: 0.5, holds: fixedPorts, long: ["--all"], alone: "^TestCtlV3(Elect|Lock)$" },
  mixed: { cores: 0.3 },
  cli: { cores: 0.7 },
  soak: { cores: 0.7, long: ["--minutes=20"] },
  porcupine: { cores: 0.5 },
  "cli-admin": { cores: 0.5 },
  members: { cores: 0.2 },
  scheduler: { cores: 0.3 },
  auth: { cores: 0.5, long: ["--steps", "2000"] },
  migrate: { cores: 0.4 },
  property: { cores: 0.2, long: ["--runs=600"] },
  dashboard: { cores: 0.6 },
  backup: { cores: 0.6 },
  peer: { cores: 0.2 },
  bbolt: { cores: 0.7 },
  snapshot: { cores: 0.7 },
  native: { cores: 1.2 },
  "raft-random": { cores: 0.9, holds: ".cache/raft", long: ["4000"] },
  "grpc-client": { cores: 0.9, hasPrograms: true },
  conformance: { cores: 1.2, hasPrograms: true },
  "grpc-server": { cores: 0.9, hasPrograms: true },
  "grpc-js": { cores: 1 },
  matrix: { hasPrograms: true },
  "raft-transcripts": { holds: ".cache/raft" },
};

/** The names of all, in the order in which they begin. */
export function listSuites() {
  const scripts = readdirSync(folder)
    .filter((file) => file.endsWith(".mjs"))
    .map((file) => file.slice(0, -".mjs".length))
    .filter((name) => !notSuites.includes(name));
  return [...new Set([...Object.keys(known), ...scripts])];
}

/** Whether it runs programs of ../programs, which have to be built. */
export function needsPrograms(suite) {
  return known[suite]?.hasPrograms === true;
}

/** The jobs that a suite is run as. */
export function jobsOf(suite, { isLong }) {
  const { cores = 0.5, parts = 1, holds, long = [], alone } = known[suite] ?? {};
  const job = {
    name: suite,
    script: join(folder, `${suite}.mjs`),
    args: isLong ? long : [],
    cores,
    holds,
  };
  if (alone !== undefined) {
    return [
      { ...job, args: [...job.args, `--skip=${alone}`] },
      {
        ...job,
        name: `${suite}, alone`,
        args: [`--run=${alone}`],
        cores: Number.POSITIVE_INFINITY,
      },
    ];
  }
  if (parts === 1) return [job];
  return Array.from({ length: parts }, (_, index) => {
    const part = `${index + 1}/${parts}`;
    return { ...job, name: `${suite} ${part}`, args: [...job.args, `--part=${part}`] };
  });
}
