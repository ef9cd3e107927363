// Prints the function calls, promises and allocated bytes of common calls, and fails if they exceed their budgets.
import { parseArgs } from "node:util";
import { ensureBuilt } from "../tools/build.mjs";
import { fail, root } from "../tools/support.mjs";
import { findExcesses, readBudgets, writeBudgets } from "./counts/budgets.mjs";
import { countWork } from "./counts/count-work.mjs";

const usage = "Usage: npm run bench -- counts [--write] [--functions ROW]";
const values = readArguments();
ensureBuilt();
const counts = await countWork(root);
if (values.write) writeBudgets(counts);
if (values.functions !== undefined) {
  const { functions } =
    counts[values.functions] ?? fail(`--functions takes one of: ${Object.keys(counts).join("; ")}`);
  // The output of two builds can be compared with diff.
  const lines = functions.map(
    ([place, calls]) => `${place.split(/ file:| \//)[0] || "(anonymous)"} ${calls}`,
  );
  console.log(lines.sort().join("\n"));
} else {
  console.table(counts, ["calls", "promises", "bytes"]);
  const excesses = findExcesses(counts, readBudgets());
  if (excesses.length > 0) fail(excesses.join("\n"));
}

function readArguments() {
  const options = { write: { type: "boolean" }, functions: { type: "string" } };
  try {
    return parseArgs({ args: process.argv.slice(3), options }).values;
  } catch (error) {
    return fail(`${error.message}\n\n${usage}`);
  }
}
