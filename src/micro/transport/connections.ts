// A pool with one connection per transport and address. Idle connections are closed, because
// restarted nodes get new addresses.

import { Status, StatusError } from "../../base/status.ts";
import { type Clock, systemClock } from "../../io/time/clock.ts";
import type { ServiceNode } from "../registry/registry.ts";
import { GoMicroConnection } from "./go-micro/go-micro-connection.ts";
import { isGoMicro } from "./go-micro/go-micro-messages.ts";
import { HttpTransport } from "./http-transport.ts";
import type { Connection, DialOptions, Transport } from "./transport.ts";

const idleMs = 300_000;

interface Entry {
  readonly transport: Transport;
  readonly connection: Connection;
  usedMs: number;
  running: number;
}

/** A connection borrowed for one call. Dispose of it when the call ends. */
export interface Route extends Disposable {
  readonly transport: Transport;
  readonly connection: Connection;
}

export class Connections {
  readonly #transports: readonly Transport[];
  readonly #dialOptions: DialOptions;
  readonly #clock: Clock;
  readonly #entries = new Map<string, Entry>();
  #sweptMs = 0;

  /**
   * `transports` must not be empty. The first one is used for nodes that do not specify a
   * transport.
   */
  constructor(transports: readonly Transport[], dialOptions: DialOptions, clock = systemClock) {
    this.#transports = transports;
    this.#dialOptions = dialOptions;
    this.#clock = clock;
  }

  /**
   * Returns a route to `node`. Throws a StatusError if the node uses a transport that this client
   * does not have.
   */
  to(node: ServiceNode): Route {
    const transport = this.#transportOf(node);
    // go-micro's default transport is also named "http", but it carries another protocol.
    const isForeign = isGoMicro(node.metadata) && transport instanceof HttpTransport;
    const key = `${isForeign ? "go-micro/http" : transport.name} ${node.address}`;
    let entry = this.#entries.get(key);
    if (entry === undefined) {
      this.#closeIdle();
      const connection = isForeign
        ? new GoMicroConnection(node.address, this.#dialOptions, this.#clock)
        : transport.dial(node.address, this.#dialOptions);
      entry = { transport, connection, usedMs: 0, running: 0 };
      this.#entries.set(key, entry);
    }
    const used = entry;
    used.running++;
    const { connection } = used;
    return {
      transport,
      connection,
      [Symbol.dispose]: () => {
        used.running--;
        used.usedMs = this.#clock.now();
      },
    };
  }

  async close(): Promise<void> {
    const connections = [...this.#entries.values()].map(({ connection }) => connection);
    this.#entries.clear();
    await Promise.all(connections.map((connection) => connection.close()));
  }

  #transportOf(node: ServiceNode): Transport {
    const wanted = node.metadata.transport;
    const [first] = this.#transports;
    const found =
      wanted === undefined ? first : this.#transports.find(({ name }) => name === wanted);
    if (found !== undefined) return found;
    const names = this.#transports.map(({ name }) => name).join(", ");
    const text = `${node.id} uses the transport "${wanted}", but this client has only: ${names}`;
    throw new StatusError(
      Status.FAILED_PRECONDITION,
      `${text}. Add it to the client's transports`,
      {
        notExecuted: true,
      },
    );
  }

  #closeIdle(): void {
    const nowMs = this.#clock.now();
    if (nowMs - this.#sweptMs < idleMs / 10) return;
    this.#sweptMs = nowMs;
    for (const [key, entry] of this.#entries) {
      if (entry.running > 0 || nowMs - entry.usedMs < idleMs) continue;
      this.#entries.delete(key);
      // The connection has no calls, so a failure to close it affects nothing.
      void entry.connection.close().catch(() => undefined);
    }
  }
}
