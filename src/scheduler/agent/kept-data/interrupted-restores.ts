// Lets the agent settle the restores whose command has been killed, or has lost the store.

import { errorText } from "../../../base/error-text.ts";
import type { TreeDisk } from "../../../io/disk/tree-disk.ts";
import type { Flock } from "../../../io/lock/flock.ts";
import type { Timer } from "../../../io/time/clock.ts";
import type { Author } from "../../shared/changes/worker-changes.ts";
import { listRestores, settleRestore } from "../../shared/kept-data/settle-restore.ts";
import type { StoreDependencies } from "../../shared/store/store.ts";

export interface InterruptedRestoresOptions {
  readonly agent: string;
  readonly dataFolder: string;
}

export interface InterruptedRestoresDependencies extends StoreDependencies {
  readonly disk: TreeDisk;
  readonly events: Author["events"];
  /** Tries to take the lock that a running restore holds. */
  lock(): Promise<Flock>;
}

/** Nothing announces that a process was killed, so the agent polls. */
const pollMs = 5_000;

export class InterruptedRestores {
  readonly #options: InterruptedRestoresOptions;
  readonly #dependencies: InterruptedRestoresDependencies;
  /** The last message about each unsettled restore, so that retries do not repeat it. */
  readonly #reported = new Map<string, string>();
  #timer: Timer | undefined;
  #isClosed = false;

  constructor(options: InterruptedRestoresOptions, dependencies: InterruptedRestoresDependencies) {
    this.#options = options;
    this.#dependencies = dependencies;
  }

  /** Settles the interrupted restores now, and from then on periodically. Never rejects. */
  async poll(): Promise<void> {
    const { clock, log } = this.#dependencies;
    this.#timer?.cancel();
    await this.#settleAll().catch((error) => log.debug("cannot list the restores", { error }));
    if (!this.#isClosed)
      this.#timer = clock.setTimer(pollMs, () => void this.poll(), { unref: true });
  }

  close(): void {
    this.#isClosed = true;
    this.#timer?.cancel();
  }

  async #settleAll(): Promise<void> {
    const { disk, lock } = this.#dependencies;
    const list = () => listRestores(disk, this.#options.dataFolder);
    if ((await list()).length === 0) return;
    const { isHeld, release } = await lock();
    try {
      for (const worker of isHeld ? await list() : []) await this.#settle(worker);
    } finally {
      release();
    }
  }

  async #settle(worker: string): Promise<void> {
    const { agent, dataFolder } = this.#options;
    const { disk, store, clock, events, log } = this.#dependencies;
    const author = { store, events, by: `agent ${agent}`, now: () => clock.wallNow() };
    const again = `\`sudo portal data restore ${worker}\``;
    let outcome: string;
    try {
      const { isRestored } = await settleRestore({ disk, dataFolder, worker }, author);
      outcome = isRestored
        ? "It has the restored data"
        : `Its data is complete. If that is still the old data, repeat ${again}`;
      this.#reported.delete(worker);
    } catch (error) {
      outcome = `It stays stopped until the agent can clean up, which fails: ${errorText(error)}`;
      if (this.#reported.get(worker) === outcome) return;
      this.#reported.set(worker, outcome);
    }
    const message = `A restore of ${worker} on agent ${agent} was interrupted. ${outcome}`;
    log.warn(message);
    await events.write([{ kind: "change", worker, agent, message }]);
  }
}
