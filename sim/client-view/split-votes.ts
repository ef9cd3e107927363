// Records the terms in which several members campaign at once while all processes run.
//
// The candidates cannot tell a voter that is cut off from one that is slow, so each must wait for another
// election timeout. After an exit they can, and they try again at once, so those terms are not recorded.

import { type Message, MessageType } from "../../src/store/raft/message.ts";
import type { ScriptedCluster } from "../scripted-cluster.ts";

/** The longest random election timeout. */
const maxRetryMs = 2000;

export class SplitVotes {
  readonly #cluster: ScriptedCluster;
  readonly #firstCandidates = new Map<number, bigint>();
  readonly #splitAtMs = new Map<number, number>();

  constructor(cluster: ScriptedCluster) {
    this.#cluster = cluster;
    cluster.peers.filter = (message) => {
      if (message.type === MessageType.vote) this.#noteRequest(message);
      return message;
    };
  }

  get count(): number {
    return this.#splitAtMs.size;
  }

  /** Returns the time that split votes may have added to a wait that has lasted `waitMs` so far. */
  delayMsWithin(waitMs: number): number {
    const earliestMs = this.#cluster.queue.nowMs - waitMs - maxRetryMs;
    return maxRetryMs * [...this.#splitAtMs.values()].filter((atMs) => atMs > earliestMs).length;
  }

  #noteRequest({ term, from }: Message): void {
    const { machines, queue } = this.#cluster;
    const first = this.#firstCandidates.get(term);
    if (first === undefined) this.#firstCandidates.set(term, from);
    else if (first !== from && machines.every(({ state }) => state !== "down"))
      this.#splitAtMs.set(term, queue.nowMs);
  }
}
