// Waits for restic's locks, which keep one server from pruning the data that another is uploading.
// A backup takes a shared lock. Pruning, tagging and repairs take an exclusive one.
//
// `restic unlock` removes a lock that has not been renewed for 30 minutes. It also removes a lock
// with this host name whose process does not exist here, which is wrong if another server has the
// same name. Three rules make that safe:
//
//  1. restic runs under a host name that no other machine has (see `privateHostName`). This protects
//     its locks from Portal 0.4.0 too, which runs `restic unlock` before every command.
//  2. Where that is not permitted, `restic unlock` runs only while no fresh lock has this host name.
//     `--remove-all` never runs, because a live lock can appear just before it.
//  3. A lock can still be lost, for example by a backup that is paused for over 30 minutes. A backup
//     therefore counts only after a check that begins when no exclusive lock exists. A prune that
//     began before the snapshot has then finished, so the check sees its damage. A later prune sees
//     the snapshot.
//
// The check itself takes no lock, so that servers do not wait for each other every hour.

import { hostname } from "node:os";
import { OperationError } from "../../base/operation-error.ts";
import type { ProgramResult } from "../../io/process/run-program.ts";
import { systemClock } from "../../io/time/clock.ts";
import { delay } from "../../io/time/delay.ts";
import { probe, type Restic, type ResticOptions } from "./restic.ts";
import { idLines, jsonObject } from "./restic-output.ts";

/** These are restic's own field names. */
interface Lock {
  readonly time: string;
  readonly exclusive: boolean;
  readonly hostname: string;
  readonly pid: number;
}

const staleMs = 30 * 60_000;
/** This outlasts the lock of a server that has died. */
const maxWaitMinutes = 40;
const maxPauseMs = 30_000;
const maxAttempts = 5;
/** Further locks are not read, but restic still respects them. */
const maxLocks = 50;
/** restic 0.17 and later exit with this code if they cannot take their lock. */
const lockedCode = 11;

/** Runs a command that takes a lock, once it can have it. restic 0.14 cannot wait for a lock. */
export async function runLocked(
  restic: Restic,
  words: readonly string[],
  warn: (text: string) => void,
  options?: ResticOptions,
): Promise<ProgramResult> {
  const kind = words[0] === "backup" ? "shared" : "exclusive";
  await awaitLocks(restic, kind, warn);
  for (let attempt = 1; ; attempt++) {
    const result = await restic.run(words, options);
    if ((result.exitCode !== 1 && result.exitCode !== lockedCode) || attempt === maxAttempts)
      return result;
    // Another server may have taken its lock first. Older versions have no exit code for that, and
    // the lock may be gone again, so one repetition needs no evidence.
    const hasWaited = await awaitLocks(restic, kind, warn);
    if (!hasWaited && result.exitCode !== lockedCode && attempt > 1) return result;
  }
}

/**
 * Resolves when no lock conflicts with one of the given kind, and returns whether one did. It also
 * finds an unreachable location early.
 */
export async function awaitLocks(
  restic: Restic,
  kind: "shared" | "exclusive",
  warn: (text: string) => void,
): Promise<boolean> {
  const conflicts = (lock: Lock) => kind === "exclusive" || lock.exclusive;
  for (let waitedMs = 0; ; ) {
    let locks = await readLocks(restic);
    if (!locks.some(conflicts)) return waitedMs > 0;
    if (await mayUnlock(restic, locks)) {
      const result = await restic.run(["unlock"], probe);
      if (result.exitCode !== 0) throw restic.failure("write to", result);
      locks = await readLocks(restic);
    }
    const lock = locks.find(conflicts);
    if (!lock) return true;
    const problem = `${restic.options.location} is locked by process ${lock.pid} on ${lock.hostname}`;
    if (waitedMs >= maxWaitMinutes * 60_000) throw new OperationError(problem);
    if (waitedMs === 0) warn(`${problem}. Waiting for up to ${maxWaitMinutes} minutes.`);
    // The jitter separates two servers that wait for the same lock.
    const pauseMs = Math.min(1000 + waitedMs / 4, maxPauseMs) * (0.5 + Math.random() / 2);
    await delay(systemClock, pauseMs);
    waitedMs += pauseMs;
  }
}

async function mayUnlock(restic: Restic, locks: readonly Lock[]): Promise<boolean> {
  const isStale = (lock: Lock) => Date.now() - Date.parse(lock.time) > staleMs;
  const own = await restic.privateHostName();
  if (own !== undefined) return locks.some((lock) => isStale(lock) || lock.hostname === own);
  return locks.some(isStale) && locks.every((it) => isStale(it) || it.hostname !== hostname());
}

/** A renewal replaces a lock's file, so a file that cannot be read calls for another listing. */
async function readLocks(restic: Restic): Promise<Lock[]> {
  const list = async () => {
    const result = await restic.run(["list", "locks", "--no-lock"], probe);
    if (result.exitCode !== 0) throw restic.failure("write to", result);
    return idLines(result.output).slice(0, maxLocks);
  };
  for (let attempt = 1; ; attempt++) {
    const ids = await list();
    const locks: Lock[] = [];
    for (const id of ids) {
      const { output } = await restic.run(["cat", "lock", id, "--no-lock"], probe);
      const lock = jsonObject(output, "exclusive");
      if (lock) locks.push(lock as unknown as Lock);
    }
    if (locks.length === ids.length || attempt === 2) return locks;
  }
}
