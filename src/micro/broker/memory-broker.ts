// An in-process broker. Brokers that share a `topics` object share their messages.

import type { Logger } from "../../base/log/logger.ts";
import { Kind } from "../../base/options/option-rules.ts";
import type { Clock } from "../../io/time/clock.ts";
import { ComponentRules, commonKinds } from "../component-rules.ts";
import type { ConsumerOptions } from "../topics/consumer.ts";
import { consumerKinds } from "../topics/consumer.ts";
import { MemoryTopics } from "../topics/memory-topics.ts";
import { TopicBroker } from "./topic-broker.ts";

/** The topics, clock and logger of a `MemoryBroker`. */
export interface MemoryBrokerDependencies {
  /** The topics that hold the messages. Default: a new `MemoryTopics`. */
  readonly topics?: MemoryTopics;
  /** A replacement for the system clock, intended for tests. */
  readonly clock?: Clock;
  /** Receives the failures of handlers. By default, they become process warnings. */
  readonly log?: Logger;
}

const rules = new ComponentRules<ConsumerOptions & MemoryBrokerDependencies>("a MemoryBroker", {
  topics: Kind.object,
  ...consumerKinds,
  ...commonKinds,
});

/**
 * A broker that delivers messages within one process.
 *
 * ```ts
 * const topics = new MemoryTopics();
 * const one = new MemoryBroker({ topics });
 * const other = new MemoryBroker({ topics }); // receives what `one` publishes
 * ```
 */
export class MemoryBroker extends TopicBroker {
  constructor(
    rawOptions: ConsumerOptions & MemoryBrokerDependencies = {},
    dependencies: MemoryBrokerDependencies = {},
  ) {
    const options = { ...rules.read(rawOptions), ...dependencies };
    const topics = options.topics ?? new MemoryTopics({}, options);
    super(options, { ...options, topics });
  }
}
