// Sends messages directly to subscribers. Each subscriber without a queue group gets a copy. Each
// queue group gets one copy, with failover between its members.

import type { Logger } from "../../base/log/logger.ts";
import { Status, StatusError } from "../../base/status.ts";
import type { Registry, ServiceNode } from "../registry/registry.ts";
import { encodeMessage, type TopicMessage } from "../topics/topics.ts";
import { Connections } from "../transport/connections.ts";
import type { Transport, TransportTls } from "../transport/transport.ts";

export interface DirectSenderOptions {
  /** Timeout for sending one message to one subscriber. */
  readonly timeoutMs: number;
  readonly tls?: TransportTls;
}

export interface DirectSenderDependencies {
  readonly registry: Registry;
  readonly transport: Transport;
  readonly log: Logger;
}

/** A message in transit. */
export interface DirectMessage extends TopicMessage {
  readonly id: string;
  readonly attempt: number;
}

/**
 * The service name that every subscriber's listener serves. Its endpoints are the subscription ids.
 */
export const directService = "broker";

/** Returns the service name under which a topic's subscribers are registered. */
export function serviceOf(topic: string): string {
  return `topic:${topic}`;
}

export class DirectSender {
  readonly #timeoutMs: number;
  readonly #registry: Registry;
  readonly #log: Logger;
  readonly #connections: Connections;
  #sent = 0;

  constructor(options: DirectSenderOptions, dependencies: DirectSenderDependencies) {
    this.#timeoutMs = options.timeoutMs;
    this.#registry = dependencies.registry;
    const dialOptions = options.tls ? { tls: options.tls } : {};
    this.#connections = new Connections([dependencies.transport], dialOptions);
    this.#log = dependencies.log;
  }

  async publish(topic: string, { headers, body }: TopicMessage): Promise<void> {
    // Copy the body, because the caller may modify it while the subscribers are being looked up.
    const message = { headers, body: new Uint8Array(body), id: crypto.randomUUID(), attempt: 1 };
    const queues = new Map<string, ServiceNode[]>();
    const sending: Promise<void>[] = [];
    for (const node of await this.#subscribers(topic)) {
      const { queue } = node.metadata;
      if (queue === undefined) sending.push(this.#sendBestEffort(topic, node, message));
      else queues.set(queue, [...(queues.get(queue) ?? []), node]);
    }
    for (const [queue, nodes] of queues) {
      sending.push(
        this.#sendToOne(nodes, message).then((isSent) => {
          if (isSent) return;
          const text = `Cannot publish to ${topic}: none of the ${nodes.length} subscribers of queue ${queue} accepted the message`;
          throw new StatusError(Status.UNAVAILABLE, text);
        }),
      );
    }
    const failed = (await Promise.allSettled(sending)).find(({ status }) => status === "rejected");
    if (failed?.status === "rejected") throw failed.reason;
  }

  /**
   * Forwards a message to a member of the queue group other than `self`. Resolves to false if none
   * accepts it.
   */
  async forward(
    topic: string,
    queue: string,
    self: string,
    message: DirectMessage,
  ): Promise<boolean> {
    const nodes = await this.#subscribers(topic);
    const others = nodes.filter(
      ({ id, metadata }) => id !== self && metadata.queue === encodeURIComponent(queue),
    );
    return this.#sendToOne(others, message);
  }

  async close(): Promise<void> {
    await this.#connections.close();
  }

  async #subscribers(topic: string): Promise<readonly ServiceNode[]> {
    const records = await this.#registry.getService(serviceOf(topic));
    return records.flatMap(({ nodes }) => nodes);
  }

  async #sendToOne(nodes: readonly ServiceNode[], message: DirectMessage): Promise<boolean> {
    const first = this.#sent++;
    for (let i = 0; i < nodes.length; i++) {
      const node = nodes[(first + i) % nodes.length] as ServiceNode;
      try {
        await this.#send(node, message);
        return true;
      } catch (error) {
        this.#log.info("a subscriber did not accept a message", { node: node.address, error });
      }
    }
    return false;
  }

  /**
   * Sends a message and logs any failure, so that one dead subscriber does not fail the publish.
   */
  async #sendBestEffort(topic: string, node: ServiceNode, message: DirectMessage): Promise<void> {
    try {
      await this.#send(node, message);
    } catch (error) {
      // A full subscriber reports the loss itself, so a warning is enough here.
      const isFull = error instanceof StatusError && error.code === Status.RESOURCE_EXHAUSTED;
      this.#log[isFull ? "warn" : "error"]("cannot deliver a message to a subscriber", {
        topic,
        node: node.address,
        error,
      });
    }
  }

  async #send(node: ServiceNode, { id, attempt, headers, body }: DirectMessage): Promise<void> {
    const head = {
      service: directService,
      endpoint: node.id,
      contentType: "application/octet-stream",
      headers: { "message-id": id, "message-attempt": String(attempt) },
      timeoutMs: this.#timeoutMs,
    };
    using route = this.#connections.to(node);
    await route.connection.call(head, encodeMessage({ headers, body }));
  }
}
