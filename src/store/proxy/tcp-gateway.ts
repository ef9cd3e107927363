// The TCP proxy behind `gateway start`, which forwards connections to cluster members without
// inspecting the protocol. An unreachable endpoint is skipped until a periodic probe reaches it.
// Nothing is buffered: if one side is slow, reading from the other side pauses.

import { repeat } from "../../base/async/repeat.ts";
import type { Logger } from "../../base/log/logger.ts";
import { formatAddress, type HostPort } from "../../base/text/address.ts";
import type { Connection, Network, NetworkListener } from "../../io/net/network.ts";
import { splice } from "../../io/net/splice.ts";
import type { Clock, Timer } from "../../io/time/clock.ts";
import { bindHost } from "../config/bind-host.ts";
import { EndpointPicker, type GatewayEndpoint } from "./endpoint-picker.ts";

export interface TcpGatewayOptions {
  readonly listen: HostPort;
  readonly endpoints: readonly GatewayEndpoint[];
  /** Interval between probes of unreachable endpoints. */
  readonly retryDelayMs: number;
  /** Maximum number of concurrent client connections. Further ones are closed immediately. */
  readonly maxConnections: number;
}

export interface TcpGatewayDependencies {
  readonly network: Network;
  readonly clock: Clock;
  readonly log: Logger;
  /** Returns a random number in [0, 1). */
  readonly random: () => number;
}

const connectTimeoutMs = 10_000;

export class TcpGateway {
  readonly #options: TcpGatewayOptions;
  readonly #dependencies: TcpGatewayDependencies;
  readonly #picker: EndpointPicker;
  readonly #connections = new Set<Connection>();
  #listener: NetworkListener | undefined;
  #retries: Timer | undefined;

  private constructor(options: TcpGatewayOptions, dependencies: TcpGatewayDependencies) {
    this.#options = options;
    this.#dependencies = dependencies;
    this.#picker = new EndpointPicker(options.endpoints, dependencies.random);
  }

  /** Starts listening. Rejects if the address cannot be bound. */
  static async open(
    options: TcpGatewayOptions,
    dependencies: TcpGatewayDependencies,
  ): Promise<TcpGateway> {
    const gateway = new TcpGateway(options, dependencies);
    const { network, clock, log } = dependencies;
    gateway.#listener = await bindHost(options.listen, (address) =>
      network.listen(address, (connection) => gateway.#accept(connection)),
    );
    gateway.#retries = repeat(clock, options.retryDelayMs, () => gateway.#retry());
    log.info("ready to proxy client requests", { endpoints: options.endpoints.map(addressOf) });
    return gateway;
  }

  /** The address that the gateway is listening on. */
  get address(): string {
    return this.#listener?.address ?? "";
  }

  get port(): number {
    return this.#listener?.port ?? 0;
  }

  async close(): Promise<void> {
    this.#retries?.cancel();
    await this.#listener?.close();
    for (const connection of this.#connections) connection.destroy();
  }

  #accept(client: Connection): void {
    if (this.#connections.size >= 2 * this.#options.maxConnections) {
      client.destroy();
      return;
    }
    this.#connections.add(client);
    let isClosed = false;
    client.pause();
    client.handler = {
      ...ignoringHandler,
      onClose: () => {
        isClosed = true;
        this.#connections.delete(client);
      },
    };
    void this.#connect().then((server) => {
      if (server === undefined) {
        client.destroy();
      } else if (isClosed) {
        server.destroy();
      } else {
        this.#join(client, server);
      }
    });
  }

  /** Connects to the first reachable endpoint. Resolves to undefined if there is none. */
  async #connect(): Promise<Connection | undefined> {
    for (;;) {
      const endpoint = this.#picker.pick();
      if (endpoint === undefined) return undefined;
      try {
        return await this.#reach(endpoint);
      } catch (error) {
        if (!this.#picker.markDown(endpoint)) continue;
        const interval = `${this.#options.retryDelayMs / 1000}s`;
        const address = addressOf(endpoint);
        this.#dependencies.log.warn("deactivated endpoint", { address, interval, error });
      }
    }
  }

  async #reach({ host, port }: GatewayEndpoint): Promise<Connection> {
    const { network, clock } = this.#dependencies;
    const abort = new AbortController();
    const timer = clock.setTimer(connectTimeoutMs, () =>
      abort.abort(new Error("the connection attempt timed out")),
    );
    try {
      return await network.connect({ host, port, signal: abort.signal });
    } finally {
      timer.cancel();
    }
  }

  #join(client: Connection, server: Connection): void {
    this.#connections.add(server);
    splice(client, server, (closed) => this.#connections.delete(closed));
    client.resume();
  }

  #retry(): void {
    const { log } = this.#dependencies;
    for (const endpoint of this.#picker.down) {
      const address = addressOf(endpoint);
      this.#reach(endpoint).then(
        (connection) => {
          connection.destroy();
          this.#picker.markUp(endpoint);
          log.info("activated", { address });
        },
        (error: unknown) => log.warn("endpoint is still unreachable", { address, error }),
      );
    }
  }
}

const ignoringHandler = { onData() {}, onWritable() {}, onEnd() {} };

export function addressOf({ host, port }: GatewayEndpoint): string {
  return formatAddress(host, port);
}
