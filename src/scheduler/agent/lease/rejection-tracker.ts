// Handles a store that rejects the agent's credentials, for example after authentication has been
// enabled. It tells a rejection from an outage, reminds the operator of the remedy, and saves the
// rejected user for the next agent. lease-watchdog.ts explains when the workers may keep running.

import type { Logger } from "../../../base/log/logger.ts";
import type { PortalError } from "../../../client/index.ts";
import type { Clock } from "../../../io/time/clock.ts";
import { isAuthError, Reminder, remedyFor } from "../../shared/store/auth-errors.ts";
import type { StoreLease } from "../../shared/store/store.ts";
import type { AgentDirectory } from "../directory/agent-directory.ts";
import type { AccessView } from "./access-view.ts";

export interface RejectionTrackerDependencies {
  readonly folder: AgentDirectory;
  readonly clock: Clock;
  readonly log: Logger;
}

export class RejectionTracker {
  readonly #agent: string;
  readonly #dependencies: RejectionTrackerDependencies;
  readonly #reminder: Reminder;
  #isRejected = false;
  #keepsClaims = false;
  /** Whether the data directory names a rejected user. */
  #isSaved = false;

  constructor(agent: string, dependencies: RejectionTrackerDependencies) {
    this.#agent = agent;
    this.#dependencies = dependencies;
    this.#reminder = new Reminder(dependencies.clock);
  }

  /** Whether the store has rejected the latest probe. */
  get isRejected(): boolean {
    return this.#isRejected;
  }

  /** Whether the agent keeps its claims while rejected, by the access records that it last saw. */
  get keepsClaims(): boolean {
    return this.#keepsClaims;
  }

  /** Attempts a renewal. Returns true if the store rejects it and the agent keeps its claims. */
  async probe(lease: StoreLease, access: AccessView): Promise<boolean> {
    if (lease.lost.aborted) return false; // The registration loop detects a rejection in this case.
    this.#isRejected = false;
    try {
      await lease.renew();
      return false;
    } catch (error) {
      if (!isAuthError(error)) return false;
      this.#isRejected = true;
      const { keepsClaims } = access;
      this.#keepsClaims = keepsClaims;
      const [end, runOn] = ["stop before they are reassigned", "keep running while it retries"];
      this.report(error, `its workers ${keepsClaims ? runOn : end}`);
      if (keepsClaims && !this.#isSaved) await this.#saveLease(lease, access.user);
      return keepsClaims;
    }
  }

  /** Logs a rejection with its remedy, unless the same one was logged recently. */
  report(error: PortalError, consequence: string): void {
    if (!this.#reminder.isDue(error.message)) return;
    const advice = remedyFor(error, "portal agent");
    this.#dependencies.log.warn(
      `the store rejects this agent (${error.message}): ${consequence}. To fix this, ${advice}`,
    );
  }

  noteRegistered(): void {
    this.#isSaved = false;
    this.#reminder.forget();
  }

  /** Removes a saved rejection. Call it while the workers' deadline rests on the lease alone. */
  noteAccepted(lease: StoreLease): void {
    if (!this.#isSaved) return;
    this.#reminder.forget();
    void this.#saveLease(lease, undefined);
  }

  /** Saves the lease and the rejected user for the next agent that uses this directory. */
  async #saveLease({ id }: StoreLease, refusedAs: string | undefined): Promise<void> {
    const { folder, log } = this.#dependencies;
    this.#isSaved = refusedAs !== undefined;
    try {
      await folder.writeLease({ agent: this.#agent, id, refusedAs });
    } catch (error) {
      log.warn("cannot save the lease to the data directory", { error });
    }
  }
}
