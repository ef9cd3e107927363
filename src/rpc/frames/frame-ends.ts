// A server and a client that speak in frames of their own, with any bytes in them.

import { inOwnContext } from "../../base/async/call-context.ts";
import { invokeCallback } from "../../base/async/invoke-callback.ts";
import { ByteBudget } from "../../base/limits/byte-budget.ts";
import { LenientRules } from "../../base/options/lenient-rules.ts";
import { Kind } from "../../base/options/option-rules.ts";
import { Status, StatusError } from "../../base/status.ts";
import type { HostPort } from "../../base/text/address.ts";
import { type Connection, systemNetwork } from "../../io/net/network.ts";
import { OutputHost } from "../../io/net/output.ts";
import { systemClock } from "../../io/time/clock.ts";
import { dial, explained } from "./dial.ts";
import { FrameConnection } from "./frame-connection.ts";
import type { FrameLinkDependencies } from "./frame-link.ts";

export interface FrameOptions {
  readonly port: number;
  /** Default "127.0.0.1": this machine alone. */
  readonly host?: string;
  /** The longest payload, sent or received. Default 1 MiB. */
  readonly payloadBytesMax?: number;
}

export interface FrameListenOptions extends FrameOptions {
  /** More are turned away. Default 10,000. */
  readonly connectionsMax?: number;
  /** Gets what ended one connection: it was lost, or the handler threw. The others go on. */
  readonly onError?: (error: Error, connection: FrameConnection) => void;
}

export interface FrameConnectOptions extends FrameOptions {
  /** Gives up connecting. */
  readonly signal?: AbortSignal;
  /** Default Infinity: as long as the system tries. */
  readonly connectTimeoutMs?: number;
}

export interface FrameListener extends AsyncDisposable {
  /** "address:port" with the real port, where port 0 took a free one. */
  readonly address: string;
  readonly port: number;
  /** Accepts no more, sends what is under way, and resolves when all connections are gone. */
  close(): Promise<void>;
}

/** A port from the environment is a text. */
const kinds = {
  port: Kind.either(Kind.number, Kind.text),
  host: Kind.text,
  payloadBytesMax: Kind.count,
};
const listenRules = new LenientRules<FrameListenOptions>("listenFrames", {
  ...kinds,
  connectionsMax: Kind.count,
  onError: Kind.function,
});
const connectRules = new LenientRules<FrameConnectOptions>("connectFrames", {
  ...kinds,
  signal: Kind.signal,
  connectTimeoutMs: Kind.timeout,
});

const payloadBytes = 1024 * 1024;
const connections = 10_000;
/** What the unfinished frames of one listener's connections may hold together. */
const maxUnfinishedBytes = 64 * 1024 * 1024;
/** After such a silence the system asks whether the other end is still there. */
const keepAliveMs = 60_000;

/** Calls `serve` with every connection, and closes the connection when `serve` is done. */
export async function listenFrames(
  given: FrameListenOptions,
  serve: (connection: FrameConnection) => Promise<void>,
): Promise<FrameListener> {
  const options = listenRules.read(given);
  if (typeof serve !== "function") {
    throw new StatusError(
      Status.INVALID_ARGUMENT,
      "Cannot listen: give a function that serves a connection, after the options",
    );
  }
  const { port, host = "127.0.0.1", connectionsMax = connections, onError } = options;
  const parts = partsOf(options);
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
    const accepted = new FrameConnection(connection, parts);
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

/** Resolves when connected. */
export async function connectFrames(given: FrameConnectOptions): Promise<FrameConnection> {
  const options = connectRules.read(given);
  const { port, host = "127.0.0.1", signal, connectTimeoutMs } = options;
  const connection = await dial({ host, port, signal }, connectTimeoutMs);
  return new FrameConnection(connection, partsOf(options));
}

async function listen(address: HostPort, accept: (connection: Connection) => void) {
  try {
    return await systemNetwork.listen({ ...address, keepAliveMs }, accept);
  } catch (error) {
    throw explained("Cannot listen on", address, error);
  }
}

function partsOf({ payloadBytesMax = payloadBytes }: FrameOptions): FrameLinkDependencies {
  const budget = new ByteBudget(Math.max(maxUnfinishedBytes, 2 * payloadBytesMax));
  return { host: new OutputHost(systemClock), budget, payloadBytesMax };
}
