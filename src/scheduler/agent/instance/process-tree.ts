// Finds the processes of one run, and signals them in the right order. The agent and the guard stop
// workers only through this class.
//
// A process belongs to the run only if it has a property that it cannot have by chance: the session
// of the run's first process (the leader), the run's mark or control group, or a parent that
// belongs. Names, command lines and users are ignored.

import { platform } from "../../../io/platform/platform.ts";
import type { ControlGroup, ControlGroups } from "../../../io/process/control-groups.ts";
import type { ProcessRow, ProcessTable } from "../../../io/process/process-table.ts";
import type { Processes, ProcessIdentity } from "../../../io/process/processes.ts";
import type { RunRecord } from "./run-record.ts";

export interface ProcessTreeOptions {
  readonly record: RunRecord;
  /** The instance's directory. */
  readonly folder: string;
  /** True if this process has just spawned the leader. */
  readonly isChild?: boolean;
}

/** The processes that Portal has put between the session leader and the user's program. */
export interface ProgramParents {
  readonly isUnderPrimary: boolean;
  readonly isUnderShell: boolean;
}

export interface ProcessTreeDependencies {
  readonly processes: Pick<Processes, "bootId" | "table" | "signal" | "signalGroup">;
  readonly controlGroups: Pick<ControlGroups, "open">;
}

/**
 * Processes that have not had the stop signal yet get it this long before the kill, or a fifth of
 * the grace period if that is shorter.
 */
const finalSignalMs = 1_000;
const shells = new Set(["sh", "dash", "ash", "bash"]);

export class ProcessTree {
  readonly controlGroup: ControlGroup | undefined;
  readonly #record: RunRecord;
  readonly #mark: string;
  readonly #processes: ProcessTreeDependencies["processes"];
  /**
   * Whether the session with the leader's pid belongs to this run. The kernel does not reuse that
   * pid while the session has members. Once the session has been empty, the id may belong to an
   * unrelated one.
   */
  #session: "unproved" | "ours" | "gone";
  /** Processes found by the last scan. They still belong to the run after their parents exit. */
  #known: readonly ProcessRow[] = [];
  readonly #signalled = new Set<string>();
  /**
   * Processes that left the group and cannot be signalled, because they changed user. Waiting for
   * them would never end.
   */
  readonly #unreachable = new Set<string>();
  #firstSignalMs: number | undefined;

  constructor(
    { record, folder, isChild }: ProcessTreeOptions,
    dependencies: ProcessTreeDependencies,
  ) {
    this.#record = record;
    this.#mark = record.mark ?? folder;
    this.#processes = dependencies.processes;
    this.#session = isChild ? "ours" : "unproved";
    const { cgroup } = record;
    if (cgroup?.endsWith(`/${controlGroupName(record)}`))
      this.controlGroup = dependencies.controlGroups.open(cgroup);
  }

  /**
   * Returns the run's live processes. Rejects if the process table cannot be read, in which case
   * the caller must not assume that they are dead.
   */
  async find(): Promise<readonly ProcessRow[]> {
    if (this.#record.bootId !== (await this.#processes.bootId())) return [];
    const table = await this.#processes.table();
    const contained = (await this.controlGroup?.pids()) ?? [];
    const marked = table.byMark?.get(this.#mark) ?? [];
    const found = new Set([
      ...this.#sessionIn(table, marked),
      ...marked,
      ...contained.flatMap((pid) => table.byPid.get(pid) ?? []),
      ...this.#known.flatMap((one) => rowOf(table, one) ?? []),
    ]);
    for (const row of found) {
      // A worker may have started this agent. The agent and its other workers do not belong to that
      // run.
      if (row.pid === process.pid) found.delete(row);
      else for (const child of table.byParent.get(row.pid) ?? []) found.add(child);
    }
    this.#known = [...found].filter((row) => !this.#unreachable.has(nameOf(row)));
    return this.#known;
  }

  /**
   * Sends the signals that are due, so that no process outlives `killAtMs`. Returns the number of
   * processes that were alive beforehand. Call it until it returns 0.
   */
  async end(nowMs: number, killAtMs: number): Promise<number> {
    if (nowMs >= killAtMs) return this.#kill();
    const living = await this.find();
    const { pid, stop, mark } = this.#record;
    // A primary process forwards the stop signal, so its children must not get a second one.
    const [primary] = this.#record.hasPrimary ? this.#mainOf(living) : [];
    for (const row of living) if (row.parent === primary?.pid) this.#signalled.add(nameOf(row));
    // A record without a mark is from an earlier release, which signalled the whole group.
    const isForGroup = stop?.wholeGroup === true || mark === undefined;
    if (this.#firstSignalMs === undefined && isForGroup)
      this.#sendStopSignal(living.filter(({ group }) => group === pid));
    this.#firstSignalMs ??= nowMs;
    this.#sendStopSignal(
      nowMs >= this.finalSignalAtMs(killAtMs) ? living : this.#nextToSignal(living),
    );
    return living.length;
  }

  /**
   * Returns when all remaining processes get the stop signal. A shell runs its trap only after its
   * command exits, so without this step both would be killed without warning.
   */
  finalSignalAtMs(killAtMs: number): number {
    return killAtMs - Math.min(finalSignalMs, (killAtMs - (this.#firstSignalMs ?? killAtMs)) / 5);
  }

  /**
   * Sends a user's signal to the program, and returns the pids that received it. Portal's own
   * intermediate processes are skipped, because most signals would end them.
   */
  async signal(
    signal: NodeJS.Signals,
    { isUnderPrimary, isUnderShell }: ProgramParents,
  ): Promise<number[]> {
    if (!platform.hasSignals && signal !== "SIGKILL")
      throw new Error("the agent runs on Windows, where the only signal is SIGKILL");
    const living = await this.find();
    const childrenOf = (row: ProcessRow) => living.filter(({ parent }) => parent === row.pid);
    let rows = this.#mainOf(living);
    if (isUnderPrimary) rows = rows.flatMap(childrenOf);
    // Some shells replace themselves with their last command, and others remain its parent.
    if (isUnderShell) {
      rows = rows.flatMap((row) =>
        row.name === "sh" && childrenOf(row).length > 0 ? childrenOf(row) : row,
      );
    }
    const sent = rows.filter((row) => this.#processes.signal(row, signal));
    if (rows.length > 0 && sent.length === 0)
      throw new Error("the agent is not permitted to signal the process");
    return sent.map(({ pid }) => pid).sort((a, b) => a - b);
  }

  /** Returns the process that runs the worker's command, if it is alive. */
  #mainOf(living: readonly ProcessRow[]): ProcessRow[] {
    const { pid, isWrapper } = this.#record;
    return living.filter((row) => (isWrapper ? row.parent : row.pid) === pid);
  }

  #sessionIn(table: ProcessTable, marked: readonly ProcessRow[]): readonly ProcessRow[] {
    const { pid } = this.#record;
    const rows = table.bySession.get(pid) ?? [];
    const leader = rowOf(table, this.#record);
    if (rows.length === 0 || (!leader && table.byPid.has(pid))) this.#session = "gone";
    // An adopted session needs proof. Its id may have been reused by an unrelated daemon, whose
    // leader has exited too.
    const isProved = leader || !table.byMark || marked.some(({ session }) => session === pid);
    if (this.#session === "unproved" && isProved) this.#session = "ours";
    return this.#session === "ours" ? rows : [];
  }

  /**
   * Selects the processes to signal next. A parent is responsible for stopping its children, so the
   * order is: the main program, then orphans in its process group, then orphans outside the group.
   */
  #nextToSignal(living: readonly ProcessRow[]): readonly ProcessRow[] {
    const { pid } = this.#record;
    const pids = new Set(living.map((row) => row.pid));
    if (pids.has(pid)) return this.#throughShells(this.#mainOf(living), living);
    const orphans = living.filter(({ parent }) => !pids.has(parent));
    const inGroup = orphans.filter(({ group }) => group === pid);
    return this.#throughShells(inGroup.length > 0 ? inGroup : orphans, living);
  }

  /**
   * Adds the children of shells for SIGINT and SIGQUIT. A shell assumes that the terminal sent
   * these signals to its command too, and waits for the command to react.
   */
  #throughShells(due: readonly ProcessRow[], living: readonly ProcessRow[]): readonly ProcessRow[] {
    const signal = this.#record.stop?.signal;
    if (signal !== "SIGINT" && signal !== "SIGQUIT") return due;
    return due.flatMap((row) => {
      if (!shells.has(row.name) || this.#signalled.has(nameOf(row))) return [row];
      return [
        row,
        ...this.#throughShells(
          living.filter(({ parent }) => parent === row.pid),
          living,
        ),
      ];
    });
  }

  /**
   * Sends the stop signal at most once to each process, because many programs abort their cleanup
   * on a second signal.
   */
  #sendStopSignal(rows: readonly ProcessRow[]): void {
    for (const row of rows) {
      if (this.#signalled.has(nameOf(row))) continue;
      this.#processes.signal(row, this.#record.stop?.signal ?? "SIGTERM");
      this.#signalled.add(nameOf(row));
      // A suspended process (Ctrl-Z, SIGSTOP) handles the signal only after it resumes.
      this.#processes.signal(row, "SIGCONT");
    }
  }

  async #kill(): Promise<number> {
    const { pid } = this.#record;
    // Kill the group before scanning the process table, which takes time and may fail.
    if (this.#session === "ours") this.#processes.signalGroup(pid, "SIGKILL");
    const living = await this.find();
    if (living.length > 0) this.controlGroup?.kill();
    for (const row of living) {
      if (!this.#processes.signal(row, "SIGKILL") && row.group !== pid)
        this.#unreachable.add(nameOf(row));
    }
    return living.length;
  }
}

/**
 * Returns the name of a run's control group. It includes the pid, because the previous run's group
 * may still exist.
 */
export function controlGroupName({
  worker,
  slot,
  pid,
}: Pick<RunRecord, "worker" | "slot" | "pid">): string {
  return `portal-${worker}-${slot}-${pid}`;
}

function rowOf(table: ProcessTable, { pid, startTime }: ProcessIdentity): ProcessRow | undefined {
  const row = table.byPid.get(pid);
  return row?.startTime === startTime ? row : undefined;
}

function nameOf({ pid, startTime }: ProcessIdentity): string {
  return `${pid} ${startTime}`;
}
