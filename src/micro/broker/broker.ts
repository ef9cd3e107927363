// The Broker interface: publish/subscribe messaging by topic.

import type { Headers } from "../transport/transport.ts";

/** An encoded message, as it is published. */
export interface BrokerMessage {
  /** Metadata that is delivered with the message. */
  readonly headers: Headers;
  /** The encoded payload. */
  readonly body: Uint8Array;
}

/** A message as a subscriber receives it. */
export interface BrokerEvent extends BrokerMessage {
  /** The topic to which the message was published. */
  readonly topic: string;
  /** The message's id, unique within the topic. */
  readonly id: string;
  /** The delivery attempt. It starts at 1 and increases with each redelivery. */
  readonly attempt: number;
  /**
   * Acknowledges the message, for use with `manualAck`. A broker that stores messages redelivers
   * unacknowledged ones.
   */
  ack(): Promise<void>;
}

/** Controls how a broker's subscriber shares, handles and acknowledges messages. */
export interface SubscribeOptions {
  /**
   * The queue group to join. Each message goes to one subscriber of the group. Default: this
   * subscriber receives every message.
   */
  readonly queue?: string;
  /**
   * If true, the handler must call `ack`. Default false: a message is acknowledged when the handler
   * resolves.
   */
  readonly manualAck?: boolean;
  /**
   * Maximum number of concurrent handlers. Default 1, which handles messages in the order they were
   * published.
   */
  readonly handlersMax?: number;
  /** Called when the handler throws. Default: the error is logged. */
  readonly onError?: (error: unknown, event: BrokerEvent) => void;
}

/** An active subscriber, as `Broker.subscribe` returns it. */
export interface Subscription {
  /** The topic whose messages are delivered. */
  readonly topic: string;
  /** Stops delivery. Resolves when the running handlers have finished. */
  close(): Promise<void>;
}

/**
 * Publish/subscribe messaging by topic. `MemoryBroker`, `HttpBroker` and `PortalBroker` implement
 * it.
 */
export interface Broker {
  /** The name of the implementation, such as "memory", "http" or "portal". */
  readonly name: string;
  /** Publishes a message. Resolves when the broker has accepted it. */
  publish(topic: string, message: BrokerMessage): Promise<void>;
  /** Subscribes to a topic. Every message published after this resolves is delivered. */
  subscribe(
    topic: string,
    handler: (event: BrokerEvent) => void | Promise<void>,
    options?: SubscribeOptions,
  ): Promise<Subscription>;
  /** Closes all subscriptions. Later calls reject with CANCELLED. */
  close(): Promise<void>;
}
