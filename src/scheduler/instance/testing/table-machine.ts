// A machine whose table of processes a test writes row by row. Only SIGKILL ends anybody.

import { type ProcessRow, tableOf } from "../../../io/process/process-table.ts";
import type { ProcessIdentity } from "../../../io/process/processes.ts";

export class TableMachine {
  readonly rows = new Map<number, ProcessRow>();
  /** Who got a signal other than SIGCONT, in order. */
  readonly signalled: number[] = [];

  /** Without `ties` it leads a session of its own. */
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
