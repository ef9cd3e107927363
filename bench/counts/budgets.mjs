// Reads and writes the budgets, and compares counts with them.
import { readFileSync, writeFileSync } from "node:fs";

const file = new URL("budgets.json", import.meta.url);
/** V8 reports the heap's growth in pages of 256 KiB, and a workload can have as few as 100 requests. */
const byteTolerance = 3_000;
/** A request that arrives in the same turn of the event loop as the last reply saves a read of the clock. */
const callTolerance = 3;

export function readBudgets() {
  return JSON.parse(readFileSync(file, "utf8"));
}

/** Writes one line for each row, so that a diff shows which one has changed. */
export function writeBudgets(counts) {
  const lines = Object.entries(counts).map(([row, { calls, promises, bytes }]) => {
    const fields = `"calls": ${calls}, "promises": ${promises}, "bytes": ${100 * Math.ceil(bytes / 100)}`;
    return `  ${JSON.stringify(row)}: { ${fields} }`;
  });
  writeFileSync(file, `{\n${lines.join(",\n")}\n}\n`);
}

/** Describes each figure that exceeds its budget. */
export function findExcesses(counts, budgets, units = ["calls", "promises", "bytes"]) {
  return Object.entries(counts).flatMap(([row, count]) =>
    units.flatMap((unit) => {
      const budget = budgets[row]?.[unit] ?? 0;
      const limits = {
        calls: budget + callTolerance,
        promises: budget,
        bytes: budget + byteTolerance,
      };
      return count[unit] <= limits[unit]
        ? []
        : `${row}: ${count[unit]} ${unit}, but the budget is ${budget}`;
    }),
  );
}
