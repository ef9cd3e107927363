// Opens a client session: connects, negotiates "h2" by ALPN if TLS is used, and starts HTTP/2.

import { type Network, type NetworkConnectOptions, systemNetwork } from "../../io/net/network.ts";
import { ClientSession } from "./client-session.ts";
import type { SessionHost } from "./session-host.ts";
import type { ClientHandler, Http2Options } from "./types.ts";

export interface ConnectOptions extends NetworkConnectOptions {
  readonly http2Options?: Http2Options;
}

export interface ConnectDependencies {
  readonly network?: Network;
  readonly host?: SessionHost;
}

/**
 * Resolves once the connection is established. `handler.onReady` is called later, when the server's
 * SETTINGS arrive.
 */
export async function connect(
  options: ConnectOptions,
  handler: ClientHandler,
  dependencies: ConnectDependencies = {},
): Promise<ClientSession> {
  const network = dependencies.network ?? systemNetwork;
  const tls = options.tls && { ALPNProtocols: ["h2"], ...options.tls };
  const connection = await network.connect({ ...options, tls });
  if (tls !== undefined && connection.protocol !== "h2") {
    connection.destroy();
    throw new Error("the server did not negotiate h2 by ALPN");
  }
  return new ClientSession(connection, handler, options.http2Options, dependencies.host);
}
