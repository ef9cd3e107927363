// A member that wrote to us and is not known yet: it may be answered by posts, no more. That lets a member
// that missed the change which added it learn the rest.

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
