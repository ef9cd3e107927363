// A broker without a server. Subscribers listen on a port and announce themselves in the registry.
// Publishers send directly to each subscriber, and to one member of each queue group.
//
// Messages are not stored. An offline subscriber misses them, and a subscriber that crashes loses
// the ones it had buffered. Use PortalBroker for durable delivery.

import { randomBytes } from "node:crypto";
import { inRootContext } from "../../base/async/call-context.ts";
import type { Logger } from "../../base/log/logger.ts";
import { warningLog } from "../../base/log/text-log.ts";
import { hint, Kind } from "../../base/options/option-rules.ts";
import { type Clock, systemClock } from "../../io/time/clock.ts";
import { type CommonOptions, ComponentRules, commonKinds } from "../component-rules.ts";
import type { Registry } from "../registry/registry.ts";
import { type ConsumerOptions, consumerKinds } from "../topics/consumer.ts";
import { checkMessage, checkName } from "../topics/topics.ts";
import { advertised } from "../transport/calls/address.ts";
import { HttpTransport } from "../transport/http-transport.ts";
import type { Transport, TransportListener, TransportTls } from "../transport/transport.ts";
import type { Broker, BrokerMessage, SubscribeOptions, Subscription } from "./broker.ts";
import { DirectInbox, type DirectSubscription } from "./direct-inbox.ts";
import { DirectSender, serviceOf } from "./direct-sender.ts";
import { checkHandler } from "./handler-errors.ts";
import { type EventHandler, rejectClosed, subscribeRules } from "./topic-broker.ts";

/** The network and redelivery settings of an `HttpBroker`. */
export interface HttpBrokerOptions extends ConsumerOptions {
  /**
   * The address that this process's subscribers listen on. Default "127.0.0.1:0", which is
   * reachable only from this machine.
   */
  readonly listen?: string;
  /** The host that publishers use to reach this process. Default: the host of `listen`. */
  readonly advertiseHost?: string;
  /**
   * TLS settings for both listening and sending. With `ca`, publishers must present a certificate
   * signed by it.
   */
  readonly tls?: TransportTls;
  /** Timeout for sending a message to a subscriber, in milliseconds. Default 5,000. */
  readonly timeoutMs?: number;
}

/** The registry, transport, clock and logger of an `HttpBroker`. */
export interface HttpBrokerDependencies {
  /**
   * The registry of subscribers, queried on every publish. A `CachedRegistry` avoids those queries
   * but sees new subscribers slightly later. Closing the broker does not close it.
   */
  readonly registry: Registry;
  /** The transport that carries messages. Default: HTTP. */
  readonly transport?: Transport;
  /** A replacement for the system clock, intended for tests. */
  readonly clock?: Clock;
  /** Receives reports of problems. By default, errors become process warnings. */
  readonly log?: Logger;
}

const rules = new ComponentRules<HttpBrokerOptions & { transport?: Transport } & CommonOptions>(
  "an HttpBroker",
  {
    listen: Kind.text,
    advertiseHost: Kind.text,
    tls: Kind.object,
    timeoutMs: Kind.timeout,
    transport: Kind.object,
    ...consumerKinds,
    ...commonKinds,
  },
  { address: hint("use listen") },
);

/** A broker that sends messages directly to subscribers and does not store them. */
export class HttpBroker implements Broker {
  readonly name = "http";
  readonly #options: HttpBrokerOptions;
  readonly #registry: Registry;
  readonly #transport: Transport;
  readonly #log: Logger;
  readonly #sender: DirectSender;
  readonly #inbox: DirectInbox;
  readonly #subscriptions = new Set<Subscription>();
  #listening: Promise<TransportListener> | undefined;
  #isClosed = false;

  constructor(
    registry: Registry,
    options?: HttpBrokerOptions & Omit<HttpBrokerDependencies, "registry">,
  );
  /** @deprecated Use `new HttpBroker(registry, options)`. */
  constructor(options: HttpBrokerOptions, dependencies: HttpBrokerDependencies);
  constructor(first: object, second?: object) {
    const options = rules.readArguments("registry", first, second);
    const { registry, clock = systemClock } = options;
    this.#options = options;
    this.#registry = registry;
    this.#transport = options.transport ?? new HttpTransport(clock);
    this.#log = (options.log ?? warningLog(clock)).named("broker");
    const { timeoutMs = 5_000, tls } = options;
    const senderDependencies = { registry, transport: this.#transport, log: this.#log };
    this.#sender = new DirectSender({ timeoutMs, ...(tls && { tls }) }, senderDependencies);
    this.#inbox = new DirectInbox(options, {
      sender: this.#sender,
      clock,
      log: options.log?.named("broker"),
    });
  }

  /**
   * Resolves when every reachable subscriber with buffer space has received the message. A slow
   * subscriber without a queue group does not block publishers, and its own process reports the
   * lost messages. Rejects with UNAVAILABLE if no member of a queue group accepted the message.
   * Other subscribers may still have received it.
   */
  publish(topic: string, message: BrokerMessage): Promise<void> {
    return this.#isClosed ? rejectClosed(`publish to ${topic}`) : this.#publish(topic, message);
  }

  async #publish(topic: string, message: BrokerMessage): Promise<void> {
    checkName("topic", topic);
    await this.#sender.publish(topic, checkMessage(topic, message));
  }

  subscribe(
    topic: string,
    handler: EventHandler,
    options: SubscribeOptions = {},
  ): Promise<Subscription> {
    if (this.#isClosed) return rejectClosed(`subscribe to ${topic}`);
    return this.#subscribe(topic, handler, options);
  }

  async #subscribe(
    topic: string,
    handler: EventHandler,
    rawOptions: SubscribeOptions,
  ): Promise<Subscription> {
    checkHandler(topic, handler);
    const options = subscribeRules.read(rawOptions);
    checkName("topic", topic);
    if (options.queue !== undefined) checkName("group", options.queue);
    this.#listening ??= inRootContext(() => this.#listen());
    const { address } = await this.#listening;
    const id = randomBytes(8).toString("hex");
    const received = await this.#inbox.add({ id, topic }, handler, options);
    const metadata = {
      transport: this.#transport.name,
      ...(options.queue !== undefined && { queue: encodeURIComponent(options.queue) }),
    };
    const node = { id, address: advertised(address, this.#options.advertiseHost), metadata };
    const record = { name: serviceOf(topic), version: "1", metadata: {}, endpoints: [] };
    const subscription = this.#subscription(topic, received, () =>
      this.#registry.deregister({ ...record, nodes: [node] }),
    );
    this.#subscriptions.add(subscription);
    try {
      await this.#registry.register({ ...record, nodes: [node] });
      if (this.#isClosed) await subscription.close();
      return subscription;
    } catch (error) {
      await subscription.close();
      throw error;
    }
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    await Promise.all([...this.#subscriptions].map((subscription) => subscription.close()));
    // If listening failed, `subscribe` has already reported the error.
    const listener = await this.#listening?.catch(() => undefined);
    await listener?.close(1_000);
    await this.#sender.close();
  }

  /** Calls `close` at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async #listen(): Promise<TransportListener> {
    try {
      const maxMessageBytes = 2 * 1024 * 1024;
      const { listen = "127.0.0.1:0", tls } = this.#options;
      // The port cannot be shared, because messages sent to it are for this process's
      // subscriptions.
      const options = { messageBytesMax: maxMessageBytes, exclusive: true, ...(tls && { tls }) };
      return await this.#transport.listen(listen, this.#inbox, options);
    } catch (error) {
      this.#listening = undefined;
      throw error;
    }
  }

  #subscription(
    topic: string,
    received: DirectSubscription,
    deregister: () => Promise<void>,
  ): Subscription {
    let closing: Promise<void> | undefined;
    const end = async () => {
      // Deregister first so that publishers stop sending, then deal with the buffered messages.
      await deregister().catch((error: unknown) => {
        this.#log.warn("cannot deregister a subscriber", { topic, error });
      });
      await received.close();
      this.#subscriptions.delete(subscription);
    };
    const subscription: Subscription = {
      topic,
      close: () => {
        closing ??= end();
        return closing;
      },
    };
    return subscription;
  }
}
