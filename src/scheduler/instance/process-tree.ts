// The processes of one run: who they are, and in which order they are told to end. Agent and guard signal workers through
// nothing else. A process belongs to the run only by what it can not have by chance: the founder's session, the run's mark
// or control group, or descent from one that belongs. Names, command lines and users count for nothing.

import type { ControlGroup, ControlGroups } from "../../io/process/control-groups.ts";
import type { ProcessRow, ProcessTable } from "../../io/process/process-table.ts";
import type { Processes, ProcessIdentity } from "../../io/process/processes.ts";
import type { RunRecord } from "./run-record.ts";

export interface ProcessTreeOptions {
  readonly record: RunRecord;
  /** The instance's. */
  readonly folder: string;
  /** This process has just started the founder. */
  readonly isChild?: boolean;
}

export interface ProcessTreeDependencies {
  readonly processes: Pick<Processes, "bootId" | "table" | "signal" | "signalGroup">;
  readonly controlGroups: Pick<ControlGroups, "open">;
}

/** So long before the kill, a fifth of the time at most, all are asked whose turn has not come. */
const lastCallMs = 1_000;
const shells = new Set(["sh", "dash", "ash", "bash"]);

export class ProcessTree {
  readonly controlGroup: ControlGroup | undefined;
  readonly #record: RunRecord;
  readonly #mark: string;
  readonly #processes: ProcessTreeDependencies["processes"];
  /** While a session has anybody, its founder's pid is not given away. Once it was empty it may be a stranger's. */
  #session: "unproved" | "ours" | "gone";
  /** At the last look: they still belong when their parents have ended. */
  #known: readonly ProcessRow[] = [];
  readonly #asked = new Set<string>();
  /** Have left the group and become another user's: waiting for them would never end. */
  readonly #outOfReach = new Set<string>();
  #firstAskedMs: number | undefined;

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

  /** All that live. Rejects when the machine does not tell: then nobody may be taken for dead. */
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
      // A worker may have started this very agent, whose other workers are not its own.
      if (row.pid === process.pid) found.delete(row);
      else for (const child of table.byParent.get(row.pid) ?? []) found.add(child);
    }
    this.#known = [...found].filter((row) => !this.#outOfReach.has(nameOf(row)));
    return this.#known;
  }

  /** One step towards nobody living after `killAtMs`. Returns how many lived before it: call it until that is 0. */
  async end(nowMs: number, killAtMs: number): Promise<number> {
    if (nowMs >= killAtMs) return this.#kill();
    const living = await this.find();
    const { pid, stop, mark } = this.#record;
    // What an earlier version has started ends as it would have.
    const isForGroup = stop?.wholeGroup === true || mark === undefined;
    if (this.#firstAskedMs === undefined && isForGroup)
      this.#ask(living.filter(({ group }) => group === pid));
    this.#firstAskedMs ??= nowMs;
    this.#ask(nowMs >= this.lastCallAtMs(killAtMs) ? living : this.#whoseTurn(living));
    return living.length;
  }

  /** A shell runs its trap only when its command has ended, and would be killed without having heard anything. */
  lastCallAtMs(killAtMs: number): number {
    return killAtMs - Math.min(lastCallMs, (killAtMs - (this.#firstAskedMs ?? killAtMs)) / 5);
  }

  #sessionIn(table: ProcessTable, marked: readonly ProcessRow[]): readonly ProcessRow[] {
    const { pid } = this.#record;
    const rows = table.bySession.get(pid) ?? [];
    const founder = rowOf(table, this.#record);
    if (rows.length === 0 || (!founder && table.byPid.has(pid))) this.#session = "gone";
    // Nobody has watched it: a stranger's daemon may have got the number, and lost its founder as daemons do.
    const isProved = founder || !table.byMark || marked.some(({ session }) => session === pid);
    if (this.#session === "unproved" && isProved) this.#session = "ours";
    return this.#session === "ours" ? rows : [];
  }

  /** Ending its children is a parent's affair. So: the program; then whom it leaves in its group; then who has left that. */
  #whoseTurn(living: readonly ProcessRow[]): readonly ProcessRow[] {
    const { pid, isWrapper } = this.#record;
    const pids = new Set(living.map((row) => row.pid));
    if (pids.has(pid))
      return this.#throughShells(
        living.filter((row) => (isWrapper ? row.parent : row.pid) === pid),
        living,
      );
    const orphans = living.filter(({ parent }) => !pids.has(parent));
    const inGroup = orphans.filter(({ group }) => group === pid);
    return this.#throughShells(inGroup.length > 0 ? inGroup : orphans, living);
  }

  /** A shell takes the keyboard's signals for meant for its command, and waits to see what that makes of them. */
  #throughShells(due: readonly ProcessRow[], living: readonly ProcessRow[]): readonly ProcessRow[] {
    const signal = this.#record.stop?.signal;
    if (signal !== "SIGINT" && signal !== "SIGQUIT") return due;
    return due.flatMap((row) => {
      if (!shells.has(row.name) || this.#asked.has(nameOf(row))) return [row];
      return [
        row,
        ...this.#throughShells(
          living.filter(({ parent }) => parent === row.pid),
          living,
        ),
      ];
    });
  }

  /** Each once: many programs take a second signal for the order to drop their work. */
  #ask(rows: readonly ProcessRow[]): void {
    for (const row of rows) {
      if (this.#asked.has(nameOf(row))) continue;
      this.#processes.signal(row, this.#record.stop?.signal ?? "SIGTERM");
      this.#asked.add(nameOf(row));
      // Who is stopped (Ctrl-Z, SIGSTOP) hears of it only when it goes on.
      this.#processes.signal(row, "SIGCONT");
    }
  }

  async #kill(): Promise<number> {
    const { pid } = this.#record;
    // Before the look, which takes time and may fail.
    if (this.#session === "ours") this.#processes.signalGroup(pid, "SIGKILL");
    const living = await this.find();
    if (living.length > 0) this.controlGroup?.kill();
    for (const row of living) {
      if (!this.#processes.signal(row, "SIGKILL") && row.group !== pid)
        this.#outOfReach.add(nameOf(row));
    }
    return living.length;
  }
}

/** With the pid, since the group of the run before may not be gone yet. */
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
