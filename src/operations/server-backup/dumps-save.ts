// Streams the output of each app's `dump:` command into the repository. See dumps-catalog.ts for the
// snapshots of a dump.
//
// No server owns a dump. Every server's hourly backup dumps each app that has no complete dump from
// the last 45 minutes. The server that made the last one is due again after an hour, and the others
// skip theirs. If it is lost or its dump fails, the next backup of any server takes over.

import { createHash, randomUUID } from "node:crypto";
import { errorText } from "../../base/error-text.ts";
import { OperationError } from "../../base/operation-error.ts";
import { type ProgramStreams, streamProgram } from "../../io/process/stream-program.ts";
import { type Clock, systemClock } from "../../io/time/clock.ts";
import { runOnAgent } from "../../scheduler/commands/console/run-on-agent.ts";
import { readClusterState } from "../../scheduler/planner/state/cluster-state.ts";
import type { Store } from "../../scheduler/shared/store/store.ts";
import { dumpHostPrefix, dumpPath, expiredDumpSnapshots, listDumps } from "./dumps-catalog.ts";
import { dumpShell } from "./dumps-in-files.ts";
import { clusterOf, isDamaged, type Repository, type Writer } from "./repository.ts";

export interface DumpDependencies {
  readonly store: Store;
  readonly repository: Repository;
  /** Whether the timer has started this backup. Any other backup dumps every app. */
  readonly isHourly?: boolean | undefined;
  /** Measures the time limits of a dump. */
  readonly clock?: Clock;
}

const recentMs = 45 * 60_000;
/** This is shorter than the time for which other servers wait for restic's lock. */
const maxSilentMinutes = 30;
const maxHours = 6;
/** restic is idle while the command is silent, so the command's limit must come first. */
const resticIdleMs = (maxSilentMinutes + 1) * 60_000;
const maxErrorsLength = 2000;
/** This keeps the command line of `restic forget` short. The next day removes the rest. */
const maxForgotten = 5000;

/** Dumps the apps that are due, and returns the failures. They contain no output of any app. */
export async function saveDumps(
  cluster: string,
  writer: Writer,
  dependencies: DumpDependencies,
): Promise<string[]> {
  const { store, repository, isHourly } = dependencies;
  const problems: string[] = [];
  for (const [worker, { written }] of (await readClusterState(store)).workers) {
    const line = written?.value.spec.dumpCommand;
    if (line === undefined) continue;
    // A database that is one of the app's processes has stopped with it.
    if (written?.value.stopped) {
      writer.warn(`${worker} is stopped, so it makes no dump`);
      continue;
    }
    const earlier = isHourly ? listDumps(await repository.list(), worker) : [];
    const isRecent = (time: string) => Math.abs(Date.now() - Date.parse(time)) < recentMs;
    if (earlier.some((it) => clusterOf(it) === cluster && isRecent(it.time) && !isDamaged(it)))
      continue;
    await saveDump({ cluster, worker, line }, writer, dependencies).catch((error) => {
      writer.warn(`the dump of ${worker} failed: ${errorText(error)}`);
      problems.push(`the dump of ${worker} failed`);
    });
  }
  return problems;
}

/** Applies retention to all dumps. The repository's next prune frees their space. */
export async function forgetOldDumps(repository: Repository, writer: Writer): Promise<void> {
  const expired = expiredDumpSnapshots(await repository.list(), Date.now());
  const ids = expired.slice(0, maxForgotten).map((it) => it.short_id);
  if (ids.length > 0) await repository.write(["forget", ...ids], writer);
}

async function saveDump(
  { cluster, worker, line }: Record<"cluster" | "worker" | "line", string>,
  writer: Writer,
  dependencies: DumpDependencies,
): Promise<void> {
  const save = (path: string, tags: string[], produce: (to: ProgramStreams) => Promise<void>) => {
    const words = ["backup", "--stdin", `--stdin-filename=${path.slice(1)}`];
    words.push(`--host=${dumpHostPrefix}${worker}`, `--tag=cluster=${cluster},${tags}`);
    return dependencies.repository.write(words, writer, (command, options) =>
      streamProgram(command, { ...options, idleMs: resticIdleMs }, produce),
    );
  };
  const key = randomUUID();
  let facts: string[] = [];
  // If the repository is locked, restic exits without a snapshot, and the command runs again.
  await save(dumpPath, [`dump=${key}`], async (restic) => {
    facts = await runDumpCommand(worker, line, restic, dependencies);
  });
  const tags = [`receipt=${key}`, ...facts];
  await save("/receipt", tags, ({ write }) => write(Buffer.from(`${tags.join("\n")}\n`)));
}

/** Returns the tags that describe the output. Rejects unless restic has been given a whole dump. */
async function runDumpCommand(
  worker: string,
  line: string,
  restic: ProgramStreams,
  { store, clock = systemClock }: DumpDependencies,
): Promise<string[]> {
  const timeout = new AbortController();
  const limit = (ms: number, problem: string) =>
    clock.setTimer(ms, () => timeout.abort(new OperationError(problem)));
  const limitSilence = () =>
    limit(maxSilentMinutes * 60_000, `it printed nothing for ${maxSilentMinutes} minutes`);
  const total = limit(maxHours * 3_600_000, `it did not finish within ${maxHours} hours`);
  let silence = limitSilence();
  const hash = createHash("sha256");
  let [bytes, errors] = [0, ""];
  try {
    const exitCode = await runOnAgent({ store, by: "backup" }, worker, [...dumpShell, line], {
      signal: AbortSignal.any([timeout.signal, restic.exited]),
      onErrors: (chunk) => (errors = (errors + chunk).slice(-maxErrorsLength)),
      async onOutput(chunk) {
        silence.cancel();
        hash.update(chunk);
        bytes += chunk.length;
        await restic.write(chunk);
        silence = limitSilence();
      },
    });
    if (exitCode !== 0) throw new OperationError(`its command exited with code ${exitCode}`);
    if (bytes === 0)
      throw new OperationError("it is empty. The command must print it to standard output");
    return [`bytes=${bytes}`, `sha256=${hash.digest("hex")}`];
  } catch (error) {
    throw new OperationError(`${errorText(error)}\n${errors}`.trim());
  } finally {
    total.cancel();
    silence.cancel();
  }
}
