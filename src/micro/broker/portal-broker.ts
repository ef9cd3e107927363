// A broker that stores messages in Portal or etcd. A queue group resumes from its last position.

import type { KeyspaceClient } from "../../client/index.ts";
import { type CommonOptions, ComponentRules, commonKinds } from "../component-rules.ts";
import type { ConsumerOptions } from "../topics/consumer.ts";
import { consumerKinds } from "../topics/consumer.ts";
import {
  PortalTopics,
  type PortalTopicsDependencies,
  type PortalTopicsOptions,
  topicsKinds,
} from "../topics/portal/portal-topics.ts";
import { TopicBroker } from "./topic-broker.ts";

/** The retention and redelivery settings of a `PortalBroker`. */
export type PortalBrokerOptions = PortalTopicsOptions & ConsumerOptions;

const rules = new ComponentRules<PortalBrokerOptions & CommonOptions>("a PortalBroker", {
  ...topicsKinds,
  ...consumerKinds,
  ...commonKinds,
});

/** A broker that stores messages in Portal or etcd. */
export class PortalBroker extends TopicBroker {
  readonly #topics: PortalTopics;

  constructor(
    client: KeyspaceClient,
    options?: PortalBrokerOptions & Omit<PortalTopicsDependencies, "client">,
  );
  /** @deprecated Use `new PortalBroker(client, options)`. */
  constructor(options: PortalBrokerOptions, dependencies: PortalTopicsDependencies);
  constructor(first: object, second?: object) {
    const options = rules.readArguments("client", first, second);
    const ofTopics = Object.entries(options).filter(
      ([name]) => name in topicsKinds || name in commonKinds,
    );
    const topics = new PortalTopics(options.client, Object.fromEntries(ofTopics));
    super(options, { ...options, topics });
    this.#topics = topics;
  }

  override async close(): Promise<void> {
    await super.close();
    await this.#topics.close();
  }
}
