// An in-process transport, for tests and for services in the same process. It copies the bytes and
// can inject network faults. Clients and servers must share the same object.

import { AsyncResource } from "node:async_hooks";
import { Status, StatusError } from "../../base/status.ts";
import { MemoryConnection } from "../../io/net/memory-connection.ts";
import type { Connection, NetworkListener } from "../../io/net/network.ts";
import { type Clock, systemClock } from "../../io/time/clock.ts";
import { wasNotExecuted } from "./calls/call-error.ts";
import { SharedConnection } from "./calls/shared-connection.ts";
import { HttpListener } from "./http/http-listener.ts";
import { HttpSession } from "./http/http-session.ts";
import type {
  Connection as CallConnection,
  CallHandler,
  DialOptions,
  ListenOptions,
  Transport,
  TransportListener,
} from "./transport.ts";

/** A transport within one process, whose clients and servers must share the same object. */
export class MemoryTransport implements Transport {
  readonly name: string = "memory";
  readonly #network = new MemoryNetwork();
  readonly #clock: Clock;

  constructor(clock: Clock = systemClock) {
    this.#clock = clock;
  }

  dial(address: string, options: DialOptions = {}): CallConnection {
    return new SharedConnection(address, options, {
      clock: this.#clock,
      connect: () => this.#network.connect(address),
      start: (connection, settings) =>
        HttpSession.start(connection, { ...settings, address: "memory" }),
    });
  }

  async listen(
    address: string,
    handler: CallHandler,
    options: ListenOptions = {},
  ): Promise<TransportListener> {
    const listener = new HttpListener(handler, options, this.#clock);
    await listener.openBehind((passOn) => this.#network.listen(address, passOn));
    return listener;
  }

  wasNotExecuted(error: unknown): boolean {
    return wasNotExecuted(error);
  }

  /**
   * Simulates a crash of the process at `address`. Its connections are dropped and new ones are
   * refused.
   */
  cut(address: string): void {
    this.#network.refused.add(address);
    this.loseConnections(address);
  }

  /** Undoes `cut`, so that `address` accepts connections again. */
  heal(address: string): void {
    this.#network.refused.delete(address);
  }

  /** Drops all connections to `address`. The next call reconnects. */
  loseConnections(address: string): void {
    this.#network.lose(address);
  }
}

interface Listener {
  readonly onConnection: (connection: Connection) => void;
  readonly context: AsyncResource;
}

class MemoryNetwork {
  readonly refused = new Set<string>();
  readonly #listeners = new Map<string, Listener>();
  readonly #connections = new Map<string, Set<MemoryConnection>>();
  #lastPort = 0;

  async connect(address: string): Promise<Connection> {
    const listener = this.#listeners.get(address);
    if (listener === undefined || this.refused.has(address)) {
      throw new Error("nothing is listening at that address");
    }
    const [near, far] = MemoryConnection.pair();
    // Setting the protocol skips detection, so the handler that is installed next is final.
    Object.assign(far, { protocol: "h2", remoteAddress: "memory" });
    listener.context.runInAsyncScope(listener.onConnection, undefined, far);
    this.#track(address, far, listener.context);
    return near;
  }

  async listen(
    address: string,

    onConnection: (connection: Connection) => void,
  ): Promise<NetworkListener> {
    const bound = address.endsWith(":0") ? `${address.slice(0, -1)}${++this.#lastPort}` : address;
    if (this.#listeners.has(bound)) {
      throw new StatusError(
        Status.ALREADY_EXISTS,
        `Cannot listen at ${bound}: the address is already in use`,
      );
    }
    const context = new AsyncResource("PortalListener", { requireManualDestroy: true });
    this.#listeners.set(bound, { onConnection, context });
    return {
      address: bound,
      port: 0,
      setSecureContext() {},
      close: async () => {
        this.#listeners.delete(bound);
      },
    };
  }

  lose(address: string): void {
    const connections = this.#connections.get(address) ?? [];
    this.#connections.delete(address);
    for (const connection of connections) connection.destroy();
  }

  /**
   * Tracks a connection until it closes. Its events run in the listener's async context, as they
   * would for a socket, instead of the sender's.
   */
  #track(address: string, connection: MemoryConnection, context: AsyncResource): void {
    const connections = this.#connections.get(address) ?? new Set();
    this.#connections.set(address, connections.add(connection));
    const { handler } = connection;
    connection.handler = {
      onData: (chunk) => context.runInAsyncScope(handler.onData, handler, chunk),
      onWritable: () => context.runInAsyncScope(handler.onWritable, handler),
      onEnd: () => context.runInAsyncScope(handler.onEnd, handler),
      onClose: (error) => {
        connections.delete(connection);
        context.runInAsyncScope(handler.onClose, handler, error);
      },
    };
  }
}
