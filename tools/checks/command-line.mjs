// Parses the arguments of the commands in this directory, and names the files for their results.
import { homedir } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { fail } from "../support.mjs";

export const resultsFolder = join(
  process.env.XDG_CACHE_HOME || join(homedir(), ".cache"),
  "portal-tests",
);

/** @returns {string} A name for the files of one attempt. Later attempts sort after earlier ones. */
export function uniqueName() {
  return `${new Date().toISOString().replace(/\D/g, "")}-${process.pid}`;
}

/**
 * Reads the options and a selection of `names`, which defaults to all of them. Exits after an error
 * or after `--help`.
 * @param {string} usage
 * @param {import("node:util").ParseArgsConfig["options"]} options
 * @param {string[]} names
 */
export function readCommandLine(usage, options, names) {
  const help = `${usage}\n\nThe parts are: ${names.join(", ")}`;
  try {
    const { values, positionals } = parseArgs({
      allowPositionals: true,
      options: { ...options, help: { type: "boolean", short: "h" } },
    });
    if (values.help) {
      console.log(help);
      process.exit();
    }
    const unknown = positionals.find((name) => !names.includes(name));
    if (unknown !== undefined) throw new Error(`there is no part "${unknown}"`);
    return { values, selected: positionals.length > 0 ? [...new Set(positionals)] : names };
  } catch (error) {
    return fail(`${error.message}\n\n${help}`);
  }
}

/** @type {(flag: string, text: string | undefined, min: number, max: number) => number} */
export function readInteger(flag, text, min, max) {
  const value = /^\d+$/.test(text) ? Number(text) : Number.NaN;
  return value >= min && value <= max
    ? value
    : fail(`${flag} must be an integer from ${min} to ${max}`);
}
