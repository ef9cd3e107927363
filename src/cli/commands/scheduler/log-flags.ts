// Declares the flags that `portal logs` and `portal worker logs` share.

import type { Command } from "commander";
import { UsageError } from "../../../base/operation-error.ts";

export function addLogFlags(command: Command): Command {
  return command
    .option("-f, --follow", "keep printing new lines")
    .option("--lines <number>", "number of recent lines to show (default: 100)", parseLines)
    .option("--requests", "show the site's requests instead of its output")
    .option("--all", "show all retained lines")
    .option("--since <time>", "show all lines since an age (10m, 2d) or a time (2026-01-31T08:00)")
    .option("-t, --timestamps", "prefix each line with its time, in UTC")
    .option("--search <text>", "only lines that contain this text (case-insensitive)");
}

function parseLines(text: string): number {
  if (/^\d{1,9}$/.test(text)) return Number(text);
  throw new UsageError(`--lines: "${text}" is not a whole number`);
}
