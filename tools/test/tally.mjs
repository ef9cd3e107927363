// Accumulates the results of a run. A run succeeds only if every planned file finished, at least
// one test passed and Vitest exited with 0.

export class Tally {
  #files;
  #events = [];

  constructor(files) {
    this.#files = files;
  }

  /**
   * Records an event. Its `type` is "begun" or "ended" for a `file`, "passed" or "failed" for a
   * test `name`, or "exited" for Vitest itself.
   */
  add(event) {
    this.#events.push(event);
  }

  /** Returns the counts and the summary lines to print. */
  summary({ isInterrupted }) {
    const passed = this.#all("passed").length;
    const lines = this.#all("failed").map(
      ({ name, message = "" }) => `FAILED ${name}: ${message.split("\n")[0]}`,
    );
    const has = (type, file) => this.#all(type).some((event) => event.file === file);
    const unfinished = this.#files.filter((file) => !has("ended", file));
    if (!isInterrupted && lines.length === 0)
      lines.push(...this.#incompleteRunFailures(passed, unfinished));
    const failed = lines.length;
    const running = unfinished.filter((file) => has("begun", file));
    for (const file of running) lines.push(`not finished: ${file}`);
    const waiting = unfinished.length - running.length;
    if (waiting > 0) lines.push(`not started: ${waiting} of ${this.#files.length} files`);
    return { lines, passed, failed };
  }

  #incompleteRunFailures(passed, unfinished) {
    if (this.#all("exited")[0]?.status !== 0) return ["FAILED vitest itself (see above)"];
    if (unfinished.length > 0) return [`FAILED ${unfinished[0]} did not run`];
    return passed === 0 ? ["FAILED no test ran"] : [];
  }

  #all(type) {
    return this.#events.filter((event) => event.type === type);
  }
}
