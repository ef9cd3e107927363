// A fake process table that a test fills row by row. Only SIGKILL removes a process.

import { type ProcessRow, tableOf } from "../../../../io/process/process-table.ts";
import type { ProcessIdentity } from "../../../../io/process/processes.ts";

export class TableMachine {
  readonly rows = new Map<number, ProcessRow>();
  /** Pids that received a signal other than SIGCONT, in order. */
  readonly signalled: number[] = [];

  /** Adds a process. By default it leads its own session. */
  add(pid: number, ties: Partial<ProcessRow> = {}): void {
    const { session = pid } = ties;
    const idle = { name: "program", cpuMs: 0, memoryBytes: 0 };
    this.rows.set(pid, {
      pid,
      parent: 1,
      session,
      group: session,
      startTime: `start of ${pid}`,
      ...idle,
      ...ties,
    });
  }

  bootId = async () => "boot";
  table = async () => tableOf([...this.rows.values()]);

  signal = ({ pid }: ProcessIdentity, signal: string): boolean => {
    if (signal !== "SIGCONT") this.signalled.push(pid);
    if (signal === "SIGKILL") this.rows.delete(pid);
    return true;
  };

  signalGroup = (pid: number, signal: string): boolean => {
    const members = [...this.rows.values()].filter(({ group }) => group === pid);
    for (const row of members) this.signal(row, signal);
    return members.length > 0;
  };
}
