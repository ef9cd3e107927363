// Runs the steps of a scenario in other namespaces, which a Vitest worker cannot enter.
//
// A scenario is a module that exports `steps`, which maps titles to functions. The test file imports
// it only for the titles, so the import must have no side effects. The steps run in serve-steps.mjs.
import { once } from "node:events";
import { join } from "node:path";

export class StepRunner {
  #child;
  #exited;

  /** `start(command, stdio)` spawns the command in the namespaces, and returns the process. */
  constructor(scenario, start) {
    const command = [process.execPath, join(import.meta.dirname, "serve-steps.mjs"), scenario];
    this.#child = start(command, ["ignore", "inherit", "inherit", "ipc"]);
    this.#exited = once(this.#child, "exit");
  }

  /** Runs one step, and rejects if it fails. */
  async run(title) {
    this.#child.send(title);
    const [reply] = await Promise.race([once(this.#child, "message"), this.#exited]);
    if (reply?.hasPassed) return;
    throw new Error(reply?.error ?? "The process that runs the steps has exited.");
  }

  async close() {
    if (this.#child.connected) this.#child.disconnect();
    await this.#exited;
  }
}
