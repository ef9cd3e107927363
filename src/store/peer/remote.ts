// A sender that is not in this member's configuration yet. Replies reach it only through POSTs.
// This lets a lagging member catch up from a leader that joined in an entry that it has not
// applied.

import type { Message } from "../raft/message.ts";
import type { PeerContext } from "./peer-context.ts";
import { linkTo } from "./peer-link.ts";
import type { PeerCounters } from "./peer-metrics.ts";
import { Pipeline } from "./pipeline.ts";

export class Remote {
  readonly #pipeline: Pipeline;
  readonly #counters: PeerCounters;

  constructor(context: PeerContext, id: bigint, urls: readonly string[]) {
    const link = linkTo(context, id, urls);
    this.#counters = link.counters;
    this.#pipeline = new Pipeline(link);
  }

  send(message: Message): void {
    if (!this.#pipeline.send(message)) this.#counters.sendFailures.value++;
  }

  close(): void {
    this.#pipeline.close();
  }
}
