// Selects the reader of this system's process table.

import { platform } from "../platform/platform.ts";
import { procTable } from "./proc-table.ts";
import type { TableReader } from "./process-table.ts";
import { psTable } from "./ps-table.ts";

const readers = { proc: procTable, ps: psTable, jobs: undefined };

/** Undefined on Windows, whose table needs an optional package (windows/windows-processes.ts). */
export const unixTable: TableReader | undefined = readers[platform.processes];
