// The HTTP transport. Anything that can send a POST can call a service, including curl and
// browsers. The toolkit's own clients use HTTP/2, which can cancel calls and report which ones were
// not executed.

import { systemNetwork } from "../../io/net/network.ts";
import { type Clock, systemClock } from "../../io/time/clock.ts";
import { NotHttp2Error } from "../../rpc/http2/session-lifecycle.ts";
import { endpointOf, networkAddressOf, tlsFor } from "./calls/address.ts";
import { wasNotExecuted } from "./calls/call-error.ts";
import { SharedConnection } from "./calls/shared-connection.ts";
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

/** A transport that serves each call as an HTTP POST. */
export class HttpTransport implements Transport {
  readonly name = "http";
  readonly #clock: Clock;

  constructor(clock: Clock = systemClock) {
    this.#clock = clock;
  }

  /** Returns a connection to `address`, which may start with "http://" or "https://". */
  dial(address: string, options: DialOptions = {}): Connection {
    return new SharedConnection(address, options, {
      clock: this.#clock,
      connect: (signal) => {
        const { secure = options.tls !== undefined } = endpointOf(address);
        const tls = secure
          ? { ALPNProtocols: ["h2"], ...tlsFor(address, options.tls ?? {}) }
          : undefined;
        return systemNetwork.connect({ ...networkAddressOf(address), tls, signal });
      },
      start: (connection, settings) =>
        HttpSession.start(connection, {
          ...settings,
          address: endpointOf(address).authority,
        }).catch((error: unknown) => {
          throw error instanceof NotHttp2Error ? otherTransport(error) : error;
        }),
    });
  }

  async listen(
    address: string,
    handler: CallHandler,
    options: ListenOptions = {},
  ): Promise<TransportListener> {
    const listener = new HttpListener(handler, options, this.#clock);
    await listener.open(address, options);
    return listener;
  }

  wasNotExecuted(error: unknown): boolean {
    return wasNotExecuted(error);
  }
}

/**
 * Adds a hint for calls by address, where there may be no registry entry that names the server's
 * transport.
 */
function otherTransport(cause: Error): Error {
  const advice =
    "pass the service's transport to the client, as in { transports: [new TcpTransport()] }";
  return new Error(`${cause.message}: ${advice}`, { cause });
}
