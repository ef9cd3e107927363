// Connects through an HTTP proxy with CONNECT (RFC 9110, section 9.3.6). The proxy resolves the
// target's name, and TLS runs end to end inside the tunnel. Errors name the proxy and the setting
// that selected it, but never its password.

import { isIP } from "node:net";
import type { Duplex } from "node:stream";
import { orAborted } from "../../base/async/abort.ts";
import { formatAddress, type HostPort } from "../../base/text/address.ts";
import {
  type Connection,
  connectionOver,
  type Network,
  type NetworkConnectOptions,
} from "./network.ts";

export interface HttpProxy extends HostPort {
  /** True if the connection to the proxy itself uses TLS. */
  readonly secure: boolean;
  /** The credentials as "user:password", or "" for none. */
  readonly login: string;
  /** The environment variable or option that selected this proxy. */
  readonly source: string;
}

/** The proxy could not be reached, or did not open the tunnel. */
export class TunnelError extends Error {
  /** The HTTP status with which the proxy refused the tunnel, if it did. */
  get status(): number | undefined {
    return (this.cause as { status?: number }).status;
  }
}

const maxResponseBytes = 16_384;

export function tunnelledNetwork(proxy: HttpProxy, direct: Network): Network {
  return {
    listen: (options, onConnection) => direct.listen(options, onConnection),
    async connect(options) {
      const socket = await openTunnel(proxy, direct, options);
      if (options.tls === undefined) return connectionOver(socket);
      // The TLS socket inherits this. If it stayed half-open, a pool would reuse a closed tunnel.
      socket.allowHalfOpen = false;
      return direct.connect({ ...options, tls: { ...options.tls, socket } });
    },
  };
}

async function openTunnel(
  proxy: HttpProxy,
  direct: Network,
  options: NetworkConnectOptions,
): Promise<Duplex> {
  const { host, port, secure, login, source } = proxy;
  const target = formatAddress(options.host ?? "127.0.0.1", options.port ?? 0);
  const lines = [`CONNECT ${target} HTTP/1.1`, `Host: ${target}`];
  if (login !== "")
    lines.push(`Proxy-Authorization: Basic ${Buffer.from(login).toString("base64")}`);
  const tls = secure ? { ...(isIP(host) === 0 && { servername: host }) } : undefined;
  let connection: Connection | undefined;
  try {
    connection = await direct.connect({ ...options, host, port, tls });
    const opened = readResponse(connection);
    connection.write(Buffer.from(`${lines.join("\r\n")}\r\n\r\n`));
    return await (options.signal ? orAborted(opened, options.signal) : opened);
  } catch (cause) {
    connection?.destroy();
    const { message, code } = cause as NodeJS.ErrnoException;
    throw new TunnelError(
      `proxy ${formatAddress(host, port)} (from ${source}): ${message || code}`,
      {
        cause,
      },
    );
  }
}

function refusal(statusLine: string): Error {
  const status = Number.parseInt(statusLine, 10);
  return Object.assign(new Error(`it answered ${statusLine}`), { status });
}

function readResponse(connection: Connection): Promise<Duplex> {
  return new Promise((resolve, reject) => {
    let seen = Buffer.alloc(0);
    const onClose = (error?: Error) =>
      reject(error ?? new Error("it closed the connection without a response"));
    const onData = (chunk: Buffer): void => {
      seen = Buffer.concat([seen, chunk]);
      const text = seen.toString("latin1", 0, maxResponseBytes);
      const end = /\r?\n\r?\n/.exec(text);
      const isIncomplete = "HTTP/".startsWith(text.slice(0, 5)) && text.length < maxResponseBytes;
      if (end === null && isIncomplete) return;
      const status = /^HTTP\/1\.[01] (\d{3}[\x20-\x7e]{0,80})/.exec(text)?.[1];
      if (end === null || status === undefined) reject(new Error("its response is not HTTP"));
      else if (!status.startsWith("2")) reject(refusal(status));
      // The target server may already have sent data, which follows the proxy's response.
      else resolve(connection.handOver(seen.subarray(end.index + end[0].length)));
    };
    connection.handler = { onData, onWritable() {}, onEnd: onClose, onClose };
  });
}
