// A simulated network that delays, drops, duplicates and reorders packets. A link can be cut in one
// or both directions. A packet can be any value, and it is delivered to the receiver that is
// attached under the destination id.

import type { Random } from "../../src/base/random.ts";
import type { EventQueue } from "./event-queue.ts";
import type { Payload, SlowLinks } from "./slow-links.ts";

/** The current quality of all links. */
export interface NetworkConditions {
  readonly minDelayMs: number;
  readonly maxDelayMs: number;
  /** Probability that a packet is dropped. `duplicate` is the probability that it arrives twice. */
  readonly loss: number;
  readonly duplicate: number;
  /** Probability that a packet is delayed for so long that later packets overtake it. */
  readonly straggle: number;
}

export const healthyNetwork: NetworkConditions = {
  minDelayMs: 0.2,
  maxDelayMs: 2,
  loss: 0,
  duplicate: 0,
  straggle: 0,
};

export type Sent = "sent" | "lost" | "cut";

const straggleMs = 1500;

export class Network<Id, Packet> {
  conditions: NetworkConditions = healthyNetwork;
  /** If set, it determines all delays instead of `conditions`, and no packet is lost. */
  links: SlowLinks | undefined;
  readonly #queue: EventQueue;
  readonly #random: Random;
  readonly #receivers = new Map<Id, (packet: Packet) => void>();
  readonly #cuts = new Map<Id, Set<Id>>();
  /**
   * Arrival time of the last packet on each link. Packets arrive in order, except for stragglers.
   */
  readonly #lastArrivals = new Map<Id, Map<Id, number>>();

  constructor(queue: EventQueue, random: Random) {
    this.#queue = queue;
    this.#random = random;
  }

  attach(id: Id, receive: (packet: Packet) => void): void {
    this.#receivers.set(id, receive);
  }

  /** Cuts the link in one direction. The reverse direction is unaffected. */
  cut(from: Id, to: Id): void {
    let cuts = this.#cuts.get(from);
    if (cuts === undefined) {
      cuts = new Set();
      this.#cuts.set(from, cuts);
    }
    cuts.add(to);
  }

  isCut(from: Id, to: Id): boolean {
    return this.#cuts.get(from)?.has(to) === true;
  }

  /** Restores all cut links, but leaves the loss and delay settings unchanged. */
  open(): void {
    this.#cuts.clear();
  }

  /** Restores all cut links and resets the loss and delay settings. */
  heal(): void {
    this.open();
    this.conditions = healthyNetwork;
  }

  /** Sends a packet. It is dropped if no receiver is attached when it arrives. */
  send(from: Id, to: Id, packet: Packet, isRepeatable = true, payload?: Payload): Sent {
    if (this.isCut(from, to)) return "cut";
    if (this.links) {
      const delayMs = this.links.transmit(String(from), String(to), payload);
      this.#queue.schedule(delayMs, () => this.#receivers.get(to)?.(packet));
      return "sent";
    }
    const random = this.#random;
    const { loss, duplicate } = this.conditions;
    if (loss > 0 && random.chance(loss)) return "lost";
    this.#deliver(from, to, packet);
    if (isRepeatable && duplicate > 0 && random.chance(duplicate)) this.#deliver(from, to, packet);
    return "sent";
  }

  /** Returns a random one-way latency. */
  delayMs(): number {
    const { minDelayMs, maxDelayMs } = this.conditions;
    return minDelayMs + this.#random.float() * (maxDelayMs - minDelayMs);
  }

  #deliver(from: Id, to: Id, packet: Packet): void {
    const { straggle } = this.conditions;
    let delayMs = this.delayMs();
    if (straggle > 0 && this.#random.chance(straggle)) {
      delayMs += this.#random.float() * straggleMs;
    } else {
      delayMs = this.#inOrder(from, to, delayMs);
    }
    // A packet that is already in flight when its link is cut still arrives.
    this.#queue.schedule(delayMs, () => this.#receivers.get(to)?.(packet));
  }

  #inOrder(from: Id, to: Id, delayMs: number): number {
    let arrivals = this.#lastArrivals.get(from);
    if (arrivals === undefined) {
      arrivals = new Map();
      this.#lastArrivals.set(from, arrivals);
    }
    const arrivalMs = Math.max(this.#queue.nowMs + delayMs, arrivals.get(to) ?? 0);
    arrivals.set(to, arrivalMs);
    return arrivalMs - this.#queue.nowMs;
  }
}
