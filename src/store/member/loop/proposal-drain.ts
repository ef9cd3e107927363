// Lets a closing member wait until its pending proposals have their results.

import type { Clock } from "../../../io/time/clock.ts";
import { waitAtMost } from "../../../io/time/delay.ts";
import type { Proposals } from "./proposals.ts";
import type { RaftLoop } from "./raft-loop.ts";

export interface ProposalDrainDependencies {
  readonly clock: Clock;
  readonly raw: { readonly leader: bigint };
  readonly loop: Pick<RaftLoop, "isSingleMember" | "isIdle">;
  readonly proposals: Pick<Proposals, "waiting" | "pending">;
  /** The accepted writes that have yet to be proposed. */
  readonly writes: { readonly waiting: number };
  readonly lateReplies: { readonly length: number };
}

/** A cluster member checks this often whether to give up, because its peers may be down. */
const defaultTimeoutMs = 2000;

export class ProposalDrain {
  readonly #timeoutMs: number;
  readonly #requestTimeoutMs: number;
  readonly #dependencies: ProposalDrainDependencies;
  #resolve: (() => void) | undefined;

  constructor(
    options: { readonly drainTimeoutMs?: number; readonly requestTimeoutMs: number },
    dependencies: ProposalDrainDependencies,
  ) {
    this.#timeoutMs = options.drainTimeoutMs ?? defaultTimeoutMs;
    this.#requestTimeoutMs = options.requestTimeoutMs;
    this.#dependencies = dependencies;
  }

  /**
   * Resolves when the loop is idle and no proposal is pending. A single member waits without a time
   * limit. A cluster member waits for as long as it has clients, a leader and pending proposals, up to
   * the request timeout. Only one caller may wait.
   */
  async wait({ hasClients }: { readonly hasClients: boolean }): Promise<void> {
    if (this.#isDrained()) return;
    const { clock, loop, raw, proposals } = this.#dependencies;
    const ended = new Promise<true>((resolve) => {
      this.#resolve = () => resolve(true);
    });
    if (loop.isSingleMember) return void (await ended);
    const deadlineMs = clock.now() + this.#requestTimeoutMs;
    while (!(await waitAtMost(clock, this.#timeoutMs, ended))) {
      const expectsResult = hasClients && raw.leader !== 0n && proposals.pending > 0;
      if (!expectsResult || clock.now() >= deadlineMs) return;
    }
  }

  /** Ends the wait if nothing is pending. Call it after each run of the Raft loop. */
  check(): void {
    if (this.#resolve && this.#isDrained()) this.#resolve();
  }

  /** Ends the wait even though proposals may be pending. */
  cancel(): void {
    this.#resolve?.();
  }

  #isDrained(): boolean {
    const { loop, proposals, writes, lateReplies } = this.#dependencies;
    const unanswered = writes.waiting + proposals.waiting + proposals.pending + lateReplies.length;
    return loop.isIdle && unanswered === 0;
  }
}
