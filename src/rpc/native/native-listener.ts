// One address for the native protocol: takes connections, looks after those that do not go on, closes them in order.

import type { SecureContextOptions } from "node:tls";
import { repeat } from "../../base/async/repeat.ts";
import { ByteBudget } from "../../base/limits/byte-budget.ts";
import { Status } from "../../base/status.ts";
import {
  type Connection,
  type Network,
  type NetworkListener,
  type NetworkListenOptions,
  systemNetwork,
} from "../../io/net/network.ts";
import { OutputHost } from "../../io/net/output.ts";
import { type Clock, systemClock, type Timer } from "../../io/time/clock.ts";
import { NativeConnection } from "./native-connection.ts";
import type { OpenSession } from "./native-session.ts";

export interface NativeListenOptions extends NetworkListenOptions {
  /** The longest payload of a request. */
  readonly payloadBytesMax: number;
  readonly open: OpenSession;
}

/** What unfinished frames of all connections may hold. */
const maxUnfinishedBytes = 256 * 1024 * 1024;
/** A frame that has begun goes on within this time. */
const frameTimeoutMs = 30_000;
const lookEveryMs = 5_000;
/** Clients may be silent for as long as they like, but have to be there. */
const keepAliveMs = 60_000;

export class NativeListener {
  readonly connections = new Set<NativeConnection>();
  readonly #options: NativeListenOptions;
  readonly #host: OutputHost;
  readonly #budget = new ByteBudget(maxUnfinishedBytes);
  readonly #timer: Timer;
  #listener: NetworkListener | undefined;
  #whenEmpty: (() => void) | undefined;
  #isClosing = false;

  private constructor(options: NativeListenOptions, clock: Clock) {
    this.#options = options;
    this.#host = new OutputHost(clock);
    this.#timer = repeat(clock, lookEveryMs, () => this.#look());
  }

  /** Rejects when the address can not be bound. */
  static async open(
    options: NativeListenOptions,
    { network = systemNetwork, clock = systemClock }: { network?: Network; clock?: Clock } = {},
  ): Promise<NativeListener> {
    const opened = new NativeListener(options, clock);
    try {
      opened.#listener = await network.listen({ keepAliveMs, ...options }, (connection) =>
        opened.#accept(connection),
      );
    } catch (error) {
      opened.#timer.cancel();
      throw error;
    }
    return opened;
  }

  get port(): number {
    return this.#listener?.port ?? 0;
  }

  /** New certificates for connections to come. */
  setSecureContext(options: SecureContextOptions): void {
    this.#listener?.setSecureContext(options);
  }

  /** Accepts no more; requests under way get their answers for `graceMs`, then everything is cut. */
  async close(graceMs: number): Promise<void> {
    this.#isClosing = true;
    await this.#listener?.close();
    for (const connection of this.connections) connection.shutdown();
    const cut = this.#host.clock.setTimer(graceMs, () => {
      for (const connection of this.connections) connection.link.destroy();
    });
    if (this.connections.size > 0) {
      await new Promise<void>((resolve) => {
        this.#whenEmpty = resolve;
      });
    }
    cut.cancel();
    this.#timer.cancel();
  }

  #accept(connection: Connection): void {
    if (this.#isClosing) return connection.destroy();
    const { payloadBytesMax, open } = this.#options;
    const accepted = new NativeConnection(connection, {
      host: this.#host,
      budget: this.#budget,
      payloadBytesMax,
      open,
      onClose: (closed) => {
        this.connections.delete(closed);
        if (this.connections.size === 0) this.#whenEmpty?.();
      },
    });
    this.connections.add(accepted);
  }

  #look(): void {
    const beforeMs = this.#host.clock.now() - frameTimeoutMs;
    for (const connection of this.connections) {
      if (!connection.link.isMidFrame || connection.link.receivedMs > beforeMs) continue;
      const seconds = frameTimeoutMs / 1000;
      const text = `portal: the rest of a request did not come within ${seconds} s`;
      connection.refuse(Status.DEADLINE_EXCEEDED, text);
    }
  }
}
