// Opens a channel's connections: a socket, optional TLS, and an HTTP/2 session. A connection is
// ready once the server's SETTINGS frame arrives.

import type { ConnectionOptions } from "node:tls";
import { hostOf, isHostName } from "../../../base/text/address.ts";
import type { Network } from "../../../io/net/network.ts";
import { connect } from "../../http2/connect.ts";
import { withHighWater } from "../../http2/options.ts";
import { SessionHost } from "../../http2/session-host.ts";
import type { ClientHandler, ClientHttp2Session, Http2Options } from "../../http2/types.ts";
import type { Endpoint } from "../target.ts";
import { type Connector, silentServerText } from "./subchannel.ts";

/** The TLS and HTTP/2 settings of a channel's connections. */
export interface ConnectorOptions {
  /**
   * TLS options. An "https://" target uses TLS even without them, and an "http://" target never
   * uses TLS.
   */
  readonly tls?: ConnectionOptions | undefined;
  /** Overrides the flow-control windows and protocol limits of each connection. */
  readonly http2Options?: Http2Options;
  /**
   * Number of buffered output bytes above which a call applies backpressure to its writer. Default
   * 64 KiB.
   */
  readonly streamHighWaterBytes?: number;
}

/**
 * Servers put long messages and error details in trailers, so the client allows a header list to be
 * as large as a message.
 */
const responseLimits: Http2Options = { headerListBytesMax: 4 << 20, continuationsMax: 1_024 };

export const defaultConnectTimeoutMs = 20_000;

export function createConnector(
  options: ConnectorOptions & { readonly connectTimeoutMs?: number },
  authority: string | undefined,
  networkFor: (endpoint: Endpoint) => Network,
): Connector {
  const { http2Options, streamHighWaterBytes = 65_536 } = options;
  // The wait for SETTINGS must not end before the attempt does.
  const handshakeTimeoutMs = Math.max(options.connectTimeoutMs ?? 0, defaultConnectTimeoutMs);
  // All of the channel's connections share these buffers and timers.
  const host = new SessionHost();
  return async (endpoint, handler, signal, onAccepted) => {
    let onReady: (session: ClientHttp2Session) => void = () => {};
    let onLost: (error: Error) => void = () => {};
    const ready = new Promise<ClientHttp2Session>((resolve, reject) => {
      onReady = resolve;
      onLost = reject;
    });
    // Nothing awaits `ready` if `connect` itself fails, so prevent an unhandled rejection.
    ready.catch(() => undefined);
    const wrapped: ClientHandler = {
      onReady: (session) => onReady(session),
      onClose(session, error) {
        onLost(error ?? new Error("connection closed before the server's SETTINGS frame arrived"));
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
        http2Options: {
          ...responseLimits,
          handshakeTimeoutMs,
          ...withHighWater(http2Options, streamHighWaterBytes),
        },
        unref: true,
      },
      wrapped,
      { host, network: networkFor(endpoint) },
    );
    session.context = endpoint;
    onAccepted?.();
    const abort = () => {
      const { reason } = signal;
      session.destroy(
        reason instanceof Error ? new Error(`${reason.message}: ${silentServerText}`) : undefined,
      );
    };
    if (signal.aborted) abort();
    signal.addEventListener("abort", abort, { once: true });
    try {
      return await ready;
    } finally {
      signal.removeEventListener("abort", abort);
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
  // SNI does not allow IP addresses. Without it, the certificate is still checked against the host.
  const servername = isHostName(name) ? { servername: name } : {};
  return { ...servername, ...options.tls };
}
