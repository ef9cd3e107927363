// `listenFrames` and `connectFrames`: a server and a client that exchange application-defined
// frames with arbitrary payloads.

import { inOwnContext } from "../../base/async/call-context.ts";
import { invokeCallback } from "../../base/async/invoke-callback.ts";
import { ByteBudget } from "../../base/limits/byte-budget.ts";
import { Kind, OptionRules } from "../../base/options/option-rules.ts";
import { findStrayAddress } from "../../base/options/stray-address.ts";
import { Status, StatusError } from "../../base/status.ts";
import type { HostPort } from "../../base/text/address.ts";
import { type Connection, systemNetwork } from "../../io/net/network.ts";
import { OutputHost } from "../../io/net/output.ts";
import { systemClock } from "../../io/time/clock.ts";
import { dial, unavailableError } from "./dial.ts";
import { FrameConnection } from "./frame-connection.ts";
import type { FrameLinkDependencies } from "./frame-link.ts";

/** Options shared by `listenFrames` and `connectFrames`. */
export interface FrameOptions {
  /** The TCP port. For `listenFrames`, 0 picks a free port. */
  readonly port: number;
  /**
   * The host to listen on or connect to. The default is "127.0.0.1", which is reachable only from
   * this machine.
   */
  readonly host?: string;
  /** Maximum size of a sent or received payload, in bytes. The default is 1 MiB. */
  readonly payloadBytesMax?: number;
}

/** The address and limits of `listenFrames`. */
export interface FrameListenOptions extends FrameOptions {
  /**
   * Maximum number of open connections. Further connections are closed immediately. The default is
   * 10,000.
   */
  readonly connectionsMax?: number;
  /**
   * Called when the handler of a connection throws, for example because the connection was lost.
   * Other connections are not affected.
   */
  readonly onError?: (error: Error, connection: FrameConnection) => void;
}

/** The address and limits of `connectFrames`. */
export interface FrameConnectOptions extends FrameOptions {
  /** Cancels the connection attempt. */
  readonly signal?: AbortSignal;
  /**
   * Time limit for connecting. The default is Infinity, which leaves the limit to the operating
   * system.
   */
  readonly connectTimeoutMs?: number;
}

/** A running frame server, as returned by `listenFrames`. */
export interface FrameListener extends AsyncDisposable {
  /** The bound address, as "address:port". If port 0 was requested, this has the assigned port. */
  readonly address: string;
  /** The bound TCP port, which the system chose if port 0 was requested. */
  readonly port: number;
  /**
   * Stops accepting connections, flushes pending frames, and resolves once all connections have
   * closed.
   */
  close(): Promise<void>;
}

/**
 * Option types shared by both functions. The port may be a string because it often comes from an
 * environment variable.
 */
const kinds = {
  port: Kind.either(Kind.number, Kind.text),
  host: Kind.text,
  payloadBytesMax: Kind.count,
};
const listenRules = new OptionRules<FrameListenOptions>("listenFrames", {
  ...kinds,
  connectionsMax: Kind.count,
  onError: Kind.function,
});
const connectRules = new OptionRules<FrameConnectOptions>("connectFrames", {
  ...kinds,
  signal: Kind.signal,
  connectTimeoutMs: Kind.timeout,
});

const defaultMaxPayloadBytes = 1024 * 1024;
const defaultMaxConnections = 10_000;
/** Memory limit for the incomplete frames of all connections of one listener. */
const maxUnfinishedBytes = 64 * 1024 * 1024;
/** Idle time after which TCP keepalive probes start. */
const keepAliveMs = 60_000;

/**
 * Starts a server. Calls `serve` for each connection, and closes the connection when the returned
 * promise settles.
 */
export async function listenFrames(
  input: FrameListenOptions,
  serve: (connection: FrameConnection) => Promise<void>,
): Promise<FrameListener> {
  const options = listenRules.read(input);
  if (typeof serve !== "function") {
    throw new StatusError(
      Status.INVALID_ARGUMENT,
      "Cannot listen: pass a function that serves a connection as the second argument",
    );
  }
  const { port, host = "127.0.0.1", connectionsMax = defaultMaxConnections, onError } = options;
  const dependencies = linkDependencies(options);
  const open = new Set<FrameConnection>();
  let isClosing = false;
  const serveOne = async (connection: FrameConnection): Promise<void> => {
    try {
      await serve(connection);
      await connection.close();
    } catch (error) {
      connection.destroy();
      if (!isClosing) invokeCallback(onError, error as Error, connection);
    } finally {
      open.delete(connection);
    }
  };
  const accept = (connection: Connection): void => {
    if (isClosing || open.size >= connectionsMax) return connection.destroy();
    const accepted = new FrameConnection(connection, dependencies);
    open.add(accepted);
    void inOwnContext(serveOne, undefined, accepted);
  };
  const listener = await listen({ host, port }, accept);
  const close = async (): Promise<void> => {
    isClosing = true;
    await listener.close();
    await Promise.all([...open].map((connection) => connection.close()));
  };
  return { address: listener.address, port: listener.port, close, [Symbol.asyncDispose]: close };
}

/** Connects to a frame server. Rejects with UNAVAILABLE if the connection cannot be established. */
export async function connectFrames(input: FrameConnectOptions): Promise<FrameConnection> {
  const stray = findStrayAddress(input, "host", `127.0.0.1:${input?.port}`, ["port"]);
  if (stray !== undefined) {
    const text = `Cannot connect: "${stray}" is not an option of connectFrames; use host and port`;
    throw new StatusError(Status.INVALID_ARGUMENT, text);
  }
  const options = connectRules.read(input);
  const { port, host = "127.0.0.1", signal, connectTimeoutMs } = options;
  const connection = await dial({ host, port, signal }, connectTimeoutMs);
  return new FrameConnection(connection, linkDependencies(options));
}

async function listen(address: HostPort, accept: (connection: Connection) => void) {
  try {
    return await systemNetwork.listen({ ...address, keepAliveMs }, accept);
  } catch (error) {
    throw unavailableError("Cannot listen on", address, error);
  }
}

function linkDependencies({
  payloadBytesMax = defaultMaxPayloadBytes,
}: FrameOptions): FrameLinkDependencies {
  const budget = new ByteBudget(Math.max(maxUnfinishedBytes, 2 * payloadBytesMax));
  return { host: new OutputHost(systemClock), budget, maxPayloadBytes: payloadBytesMax };
}
