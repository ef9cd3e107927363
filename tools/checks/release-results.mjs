// Records the outcome of each part of the release check for a commit, outside the repository.
//
// An outcome counts for a commit only if the checkout is exactly that commit before and after the
// part, and no variable changes the tests. Each part has its own file, which is replaced atomically.
import { spawnSync } from "node:child_process";
import { mkdirSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";

/** @typedef {import("./run-logged.mjs").Outcome & { earlierFailures?: number }} Outcome */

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
    if (this.#git("status", "--porcelain", "--untracked-files=normal") !== "")
      return "the checkout has uncommitted changes";
    const variable = Object.keys(this.#env).find((name) =>
      /^PORTAL_(TEST|SKIP|SIM|FUZZ)_/.test(name),
    );
    return variable && `${variable} is set`;
  }

  /** @type {(name: string) => Outcome | undefined} */
  read(name) {
    if (this.findDeviation()) return undefined;
    try {
      return JSON.parse(readFileSync(join(this.#folder, this.#commit, `${name}.json`), "utf8"));
    } catch {
      // A part whose record is missing or damaged runs again.
      return undefined;
    }
  }

  /**
   * Runs a part, and records its outcome if that counts for the commit.
   * @type {(name: string, run: (logFile: string) => Promise<Outcome>) => Promise<Outcome>}
   */
  async record(name, run) {
    if (this.findDeviation()) return run(join(this.#folder, "unrecorded", `${name}.log`));
    const folder = join(this.#folder, this.#commit);
    mkdirSync(folder, { recursive: true });
    const earlier = this.read(name);
    // The output of a failure is kept when the part runs again.
    const earlierFailures = (earlier?.earlierFailures ?? 0) + (earlier?.state === "failed" ? 1 : 0);
    const logFile = join(folder, `${name}.${earlierFailures + 1}.log`);
    const outcome = { ...(await run(logFile)), earlierFailures };
    if (this.findDeviation()) return outcome;
    const file = join(folder, `${name}.json`);
    writeFileSync(`${file}.${process.pid}`, JSON.stringify(outcome));
    renameSync(`${file}.${process.pid}`, file);
    return outcome;
  }

  /** @type {(...words: string[]) => string | undefined} */
  #git(...words) {
    const { status, stdout } = spawnSync("git", words, { cwd: this.#checkout, encoding: "utf8" });
    return status === 0 ? stdout.trim() : undefined;
  }
}
