// Opens a TCP or TLS connection with a timeout, and turns system errors from connecting or
// listening into errors that suggest a remedy.

import { anySignal } from "../../base/async/abort.ts";
import { Status, StatusError } from "../../base/status.ts";
import { formatAddress, type HostPort } from "../../base/text/address.ts";
import {
  type Connection,
  type NetworkConnectOptions,
  systemNetwork,
} from "../../io/net/network.ts";
import { systemClock } from "../../io/time/clock.ts";

/** Explanations of common system error codes, with a remedy where there is one. */
const explanations: Readonly<Record<string, string>> = {
  EADDRINUSE: "the port is already in use. Stop the program that uses it, or choose another port",
  EADDRNOTAVAIL: "the address does not belong to this machine",
  EACCES: "permission denied. Choose a port above 1023",
  ECONNREFUSED: "connection refused. Start the server first",
  ENOTFOUND: "host not found",
  ERR_SOCKET_BAD_PORT: "the port must be a number up to 65535",
};

/** Opens a connection. On failure, rejects with UNAVAILABLE and the system error as its cause. */
export async function dial(
  options: NetworkConnectOptions & HostPort,
  timeoutMs = Number.POSITIVE_INFINITY,
): Promise<Connection> {
  const timeout = new AbortController();
  const timer = systemClock.setTimer(Math.max(0, timeoutMs), () =>
    timeout.abort(new Error(`timed out after ${timeoutMs} ms`)),
  );
  const combined = anySignal([timeout.signal, options.signal]);
  try {
    return await systemNetwork.connect({ ...options, signal: combined.signal });
  } catch (error) {
    throw unavailableError("Cannot connect to", options, timeout.signal.reason ?? error);
  } finally {
    timer.cancel();
    combined.dispose();
  }
}

export function unavailableError(
  action: string,
  { host, port }: HostPort,
  cause: unknown,
): StatusError {
  const { code = "", message = String(cause) } = cause as NodeJS.ErrnoException;
  const text = `${action} ${formatAddress(host, port)}: ${explanations[code] ?? message}`;
  return new StatusError(Status.UNAVAILABLE, text, { cause, notExecuted: true });
}
