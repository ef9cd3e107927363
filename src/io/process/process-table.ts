// The process table: each process's parent, group, session, start time and resource usage. Each
// system has its own reader: proc-table.ts, ps-table.ts and windows/windows-processes.ts.

export interface ProcessRow {
  readonly pid: number;
  /** The process group ID, which is the PID of the group's leader. */
  readonly group: number;
  /**
   * The session ID. It is the group ID if the row comes from `ps`, which does not report sessions.
   */
  readonly session: number;
  readonly parent: number;
  /** The truncated name of the program. It is empty on Windows. */
  readonly name: string;
  /** The marks that the process carries. See marks.ts. */
  readonly marks?: readonly string[];
  /** An opaque start time. Together with the PID, it identifies a process until the next reboot. */
  readonly startTime: string;
  /** CPU time of the process and of the children that it has reaped. */
  readonly cpuMs: number;
  /** Resident memory. Shared pages are counted for every process that maps them. */
  readonly memoryBytes: number;
}

/** All live processes, indexed by their relations to other processes. Zombies are omitted. */
export interface ProcessTable {
  readonly byPid: ReadonlyMap<number, ProcessRow>;
  readonly byParent: ReadonlyMap<number, readonly ProcessRow[]>;
  readonly bySession: ReadonlyMap<number, readonly ProcessRow[]>;
  /** Undefined on systems where marks cannot be read. */
  readonly byMark: ReadonlyMap<string, readonly ProcessRow[]> | undefined;
}

/** Reads the process table of a Unix system. */
export interface TableReader {
  /** A process's marks are inherited when it starts, so they are reused from the table `before`. */
  table(before?: ProcessTable): Promise<ProcessTable>;
  /** Returns undefined if the process does not exist or is a zombie. */
  row(pid: number): Promise<ProcessRow | undefined>;
  /**
   * Returns false if the process has exited or its PID has been reused. Returns true if the system
   * cannot check that synchronously.
   */
  isSameProcess(pid: number, startTime: string): boolean;
  /** Returns an ID that changes with every boot. PIDs are meaningful only within one boot. */
  bootId(): Promise<string>;
}

export function tableOf(rows: readonly ProcessRow[], hasMarks = true): ProcessTable {
  return {
    byPid: new Map(rows.map((row) => [row.pid, row])),
    byParent: index(rows, ({ parent }) => [parent]),
    bySession: index(rows, ({ session }) => [session]),
    byMark: hasMarks ? index(rows, ({ marks = [] }) => marks) : undefined,
  };
}

function index<Key>(rows: readonly ProcessRow[], keysOf: (row: ProcessRow) => readonly Key[]) {
  const found = new Map<Key, ProcessRow[]>();
  for (const row of rows) {
    for (const key of keysOf(row)) {
      const others = found.get(key);
      if (others) others.push(row);
      else found.set(key, [row]);
    }
  }
  return found;
}
