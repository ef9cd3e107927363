// The HTTP transport under the name "tcp". Version 0.1 uses its own framed protocol under that
// name, so each connection starts with a greeting that selects the protocol (`compat/greeting.ts`).

import { type Network, systemNetwork } from "../../io/net/network.ts";
import { type Clock, systemClock } from "../../io/time/clock.ts";
import { networkAddressOf, networkListenOptionsOf, tlsFor } from "./calls/address.ts";
import { wasNotExecuted } from "./calls/call-error.ts";
import { type Session, SharedConnection } from "./calls/shared-connection.ts";
import { FramedAcceptor } from "./compat/framed-acceptor.ts";
import { FramedSession } from "./compat/framed-session.ts";
import { readGreeting } from "./compat/greeting.ts";
import { HttpListener } from "./http/http-listener.ts";
import { HttpSession } from "./http/http-session.ts";
import type {
  CallHandler,
  Connection,
  DialOptions,
  ListenOptions,
  Transport,
  TransportListener,
} from "./transport.ts";

/** Clients may stay idle indefinitely. TCP keepalive detects the ones that are gone. */
const keepAliveMs = 60_000;

/**
 * A transport for services whose callers expect "tcp". Prefer `HttpTransport`, which is as fast and
 * also works with curl.
 */
export class TcpTransport implements Transport {
  readonly name: string = "tcp";
  readonly #network: Network;
  readonly #clock: Clock;

  constructor(network: Network = systemNetwork, clock: Clock = systemClock) {
    this.#network = network;
    this.#clock = clock;
  }

  dial(address: string, options: DialOptions = {}): Connection {
    return new SharedConnection(address, options, {
      clock: this.#clock,
      connect: (signal) =>
        this.#network.connect({
          ...networkAddressOf(address),
          tls: tlsFor(address, options.tls),
          signal,
        }),
      start: (connection, settings) =>
        readGreeting<Session>(connection, (protocol) =>
          protocol === "http/2"
            ? HttpSession.start(connection, settings)
            : new FramedSession(connection, settings),
        ),
    });
  }

  async listen(
    address: string,
    handler: CallHandler,
    options: ListenOptions = {},
  ): Promise<TransportListener> {
    const http = new HttpListener(handler, options, this.#clock);
    const framed = new FramedAcceptor(http.serving, this.#clock);
    const listenOptions = { ...networkListenOptionsOf(address, options), keepAliveMs };
    await http.openBehind((passOn) =>
      this.#network.listen(listenOptions, (connection) => framed.accept(connection, passOn)),
    );
    return {
      address: http.address,
      close: async (graceMs = 0) => {
        await Promise.all([http.close(graceMs), framed.close(graceMs)]);
      },
    };
  }

  wasNotExecuted(error: unknown): boolean {
    return wasNotExecuted(error);
  }
}
