// The broker over Portal or etcd: messages are kept there, and a queue goes on where it was.

import type { KeyspaceClient } from "../../client/index.ts";
import type { ConsumerOptions } from "../events/consumer.ts";
import {
  PortalTopics,
  type PortalTopicsDependencies,
  type PortalTopicsOptions,
} from "../events/portal/portal-topics.ts";
import { requiredFirst } from "../required-first.ts";
import { TopicBroker } from "./topic-broker.ts";

export type PortalBrokerOptions = PortalTopicsOptions & ConsumerOptions;

export class PortalBroker extends TopicBroker {
  readonly #topics: PortalTopics;

  constructor(
    client: KeyspaceClient,
    options?: PortalBrokerOptions & Omit<PortalTopicsDependencies, "client">,
  );
  /** @deprecated Use `new PortalBroker(client, options)`. */
  constructor(options: PortalBrokerOptions, dependencies: PortalTopicsDependencies);
  constructor(first: object, second?: object) {
    const options = requiredFirst<PortalBrokerOptions & PortalTopicsDependencies>(
      "client",
      first,
      second,
    );
    const topics = new PortalTopics(options.client, options);
    super(options, { ...options, topics });
    this.#topics = topics;
  }

  override async close(): Promise<void> {
    await super.close();
    await this.#topics.close();
  }
}
