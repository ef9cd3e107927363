// How a channel's connections are made: a socket, TLS when asked for, and HTTP/2 on it. A connection
// counts once the server's SETTINGS have come.

import type { ConnectionOptions } from "node:tls";
import { hostOf, isHostName } from "../../../base/text/address.ts";
import type { Network } from "../../../io/net/network.ts";
import { connect } from "../../http2/connect.ts";
import { withHighWater } from "../../http2/options.ts";
import { SessionHost } from "../../http2/session-host.ts";
import type { ClientHandler, ClientHttp2Session, Http2Options } from "../../http2/types.ts";
import type { Endpoint } from "../target.ts";
import type { Connector } from "./subchannel.ts";

export interface ConnectorOptions {
  /** TLS settings; an "https://" target uses TLS without any too, an "http://" target never. */
  readonly tls?: ConnectionOptions | undefined;
  readonly http2Options?: Http2Options;
  /** Buffered output of one call above which its writer should wait. Default 64 KiB. */
  readonly streamHighWaterBytes?: number;
}

/** Servers put long texts and details into their trailers: a client takes as much there as in a message. */
const answerLimits: Http2Options = { headerListBytesMax: 4 << 20, continuationsMax: 1_024 };

export function createConnector(
  options: ConnectorOptions,
  authority: string | undefined,
  networkFor: (endpoint: Endpoint) => Network,
): Connector {
  const { http2Options, streamHighWaterBytes = 65_536 } = options;
  // Buffers and timers that all of the channel's connections share.
  const host = new SessionHost();
  return async (endpoint, handler, signal) => {
    let onReady: (session: ClientHttp2Session) => void = () => {};
    let onLost: (error: Error) => void = () => {};
    const ready = new Promise<ClientHttp2Session>((resolve, reject) => {
      onReady = resolve;
      onLost = reject;
    });
    // Nobody waits for it when `connect` itself fails.
    ready.catch(() => undefined);
    const wrapped: ClientHandler = {
      onReady: (session) => onReady(session),
      onClose(session, error) {
        onLost(error ?? new Error("connection closed before the server's settings came"));
        handler.onClose?.(session, error);
      },
      onGoAway: (session, code, debug) => handler.onGoAway?.(session, code, debug),
    };
    const session = await connect(
      {
        ...(endpoint.path === undefined
          ? { host: endpoint.host, port: endpoint.port }
          : { path: endpoint.path }),
        tls: tlsFor(endpoint, options, authority),
        signal,
        http2Options: { ...answerLimits, ...withHighWater(http2Options, streamHighWaterBytes) },
        unref: true,
      },
      wrapped,
      { host, network: networkFor(endpoint) },
    );
    session.context = endpoint;
    const giveUp = () =>
      session.destroy(signal.reason instanceof Error ? signal.reason : undefined);
    if (signal.aborted) giveUp();
    signal.addEventListener("abort", giveUp, { once: true });
    try {
      return await ready;
    } finally {
      signal.removeEventListener("abort", giveUp);
    }
  };
}

function tlsFor(
  endpoint: Endpoint,
  options: ConnectorOptions,
  authority: string | undefined,
): ConnectionOptions | undefined {
  if (endpoint.secure === false || (endpoint.secure === undefined && !options.tls))
    return undefined;
  const name = hostOf(authority ?? endpoint.serverName);
  // A name indication may not be an address; the certificate is checked against the host all the same.
  const servername = isHostName(name) ? { servername: name } : {};
  return { ...servername, ...options.tls };
}
