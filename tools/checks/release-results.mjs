// Records the outcome of each part of the release check for a commit, outside the repository.
//
// An outcome counts for a commit only if the checkout is exactly that commit before and after the
// part, and no variable changes the tests. Each attempt has its own record and log, so no later or
// concurrent run can erase a failure.
import { spawnSync } from "node:child_process";
import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { uniqueName } from "./command-line.mjs";

/** @typedef {import("./run-logged.mjs").Outcome & { earlierFailures?: number }} Outcome */

const testVariable = /^PORTAL_(TEST|SKIP|SIM|FUZZ|INTEROP|ADAPTER)_|(^|_)(RUNS|SEEDS)$/;

export class ReleaseResults {
  #checkout;
  #env;
  #commit;
  #folder;

  /** @param {{ checkout: string, folder: string, env: NodeJS.ProcessEnv }} options */
  constructor({ checkout, folder, env }) {
    this.#checkout = checkout;
    this.#env = env;
    this.#commit = this.#git("rev-parse", "HEAD");
    this.#folder = folder;
  }

  /** @returns {string | undefined} Why a part that ran now would not count for the commit. */
  findDeviation() {
    if (this.#commit === undefined) return "Git cannot read the checkout's commit";
    if (this.#git("rev-parse", "HEAD") !== this.#commit) return "the commit has changed";
    const changes = this.#git("status", "--porcelain", "--untracked-files=normal");
    if (changes !== "") return `the checkout has uncommitted changes (${changes?.split("\n")[0]})`;
    const variable = Object.keys(this.#env).find((name) => testVariable.test(name));
    return variable && `${variable} is set`;
  }

  /**
   * Returns the last attempt that has passed or shown a failure.
   * @type {(name: string) => Outcome | undefined}
   */
  read(name) {
    if (this.findDeviation()) return undefined;
    const attempts = readAttempts(join(this.#folder, this.#commit, name));
    const last = attempts.pop();
    return (
      last && {
        ...last,
        earlierFailures: attempts.filter(({ state }) => state !== "passed").length,
      }
    );
  }

  /**
   * Runs a part, and records its outcome if that counts for the commit.
   * @type {(name: string, run: (logFile: string) => Promise<Outcome>) => Promise<Outcome>}
   */
  async record(name, run) {
    const isClean = this.findDeviation() === undefined;
    const folder = join(this.#folder, isClean ? this.#commit : "unrecorded", name);
    const outcome = await run(join(folder, `${uniqueName()}.log`));
    const showsNothing = outcome.state === "interrupted" && outcome.failures.length === 0;
    if (!isClean || showsNothing || this.findDeviation()) return outcome;
    mkdirSync(folder, { recursive: true });
    writeFileSync(join(folder, `${uniqueName()}.json`), JSON.stringify(outcome));
    return { ...outcome, earlierFailures: this.read(name)?.earlierFailures };
  }

  /** @type {(...words: string[]) => string | undefined} */
  #git(...words) {
    const { status, stdout } = spawnSync("git", words, { cwd: this.#checkout, encoding: "utf8" });
    return status === 0 ? stdout.trim() : undefined;
  }
}

/** @type {(folder: string) => Outcome[]} */
function readAttempts(folder) {
  const names = existsSync(folder) ? readdirSync(folder).sort() : [];
  return names
    .filter((name) => name.endsWith(".json"))
    .map((name) => readAttempt(join(folder, name)));
}

/**
 * A damaged record counts as a failure, so that its part runs again.
 * @type {(file: string) => Outcome}
 */
function readAttempt(file) {
  const damaged = {
    state: "failed",
    durationMs: 0,
    totals: "",
    failures: ["The record is damaged."],
    logFile: file,
  };
  try {
    const outcome = JSON.parse(readFileSync(file, "utf8"));
    return Object.keys(damaged).every((field) => field in outcome) ? outcome : damaged;
  } catch {
    return damaged;
  }
}
