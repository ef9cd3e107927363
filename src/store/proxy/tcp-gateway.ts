// `gateway start`: hands connections on to the members of a cluster, byte by byte, whatever they speak. An endpoint
// that can not be reached is left out until a later try reaches it. Keeps nothing: what one side has not
// taken yet stops the other side from being read.

import { repeat } from "../../base/async/repeat.ts";
import type { Logger } from "../../base/log/logger.ts";
import type { HostPort } from "../../base/text/address.ts";
import { formatAddress } from "../../base/text/address.ts";
import type { Connection, Network, NetworkListener } from "../../io/net/network.ts";
import type { Clock, Timer } from "../../io/time/clock.ts";
import { bindHost } from "../config/bind-host.ts";
import { EndpointPicker, type GatewayEndpoint } from "./endpoint-picker.ts";

export interface TcpGatewayOptions {
  readonly listen: HostPort;
  readonly endpoints: readonly GatewayEndpoint[];
  /** So often what could not be reached is tried again. */
  readonly retryDelayMs: number;
  /** Connections at one time; more are closed at once. */
  readonly connectionsMax: number;
}

export interface TcpGatewayDependencies {
  readonly network: Network;
  readonly clock: Clock;
  readonly log: Logger;
  /** A number in [0, 1). */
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

  /** Rejects when the address can not be bound. */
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

  /** As bound. */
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
    if (this.#connections.size >= 2 * this.#options.connectionsMax) {
      client.destroy();
      return;
    }
    this.#connections.add(client);
    let isGone = false;
    client.pause();
    client.handler = {
      ...deaf,
      onClose: () => {
        isGone = true;
        this.#connections.delete(client);
      },
    };
    void this.#connect().then((server) => {
      if (server === undefined) {
        client.destroy();
      } else if (isGone) {
        server.destroy();
      } else {
        this.#join(client, server);
      }
    });
  }

  /** To the first endpoint that can be reached; undefined when none can. */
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
      abort.abort(new Error("connecting took too long")),
    );
    try {
      return await network.connect({ host, port, signal: abort.signal });
    } finally {
      timer.cancel();
    }
  }

  #join(client: Connection, server: Connection): void {
    this.#connections.add(server);
    this.#forward(client, server);
    this.#forward(server, client);
    client.resume();
  }

  /** Whatever comes from `from` goes to `to`. */
  #forward(from: Connection, to: Connection): void {
    from.handler = {
      onData: (chunk) => {
        if (!to.write(chunk)) from.pause();
      },
      // `from` has taken what `to` had sent.
      onWritable: () => to.resume(),
      onEnd: () => to.end(),
      onClose: () => {
        this.#connections.delete(from);
        to.destroy();
      },
    };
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
        (error: unknown) => log.warn("an endpoint can still not be reached", { address, error }),
      );
    }
  }
}

const deaf = { onData() {}, onWritable() {}, onEnd() {} };

export function addressOf({ host, port }: GatewayEndpoint): string {
  return formatAddress(host, port);
}
