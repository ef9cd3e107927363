// Memory and flow-control limits of HTTP/2 connections between services. All calls to a node share
// one connection, so a few calls must not be able to starve the rest.

import { ByteBudget } from "../../../base/limits/byte-budget.ts";
import type { Http2Options } from "../../../rpc/http2/types.ts";
import { maxRunning } from "../calls/running-calls.ts";

const maxHeldBytes = 256 * 1024 * 1024;

export const http2Options: Http2Options = {
  // An unread stream holds its 1 MiB window, which counts against the connection's window.
  connectionWindowBytes: 2 * maxHeldBytes,
  sessionBytesMax: maxHeldBytes,
  // A client may legitimately cancel all its calls at once. Rapid resets gain nothing, because
  // calls count until their handlers return.
  resetsPerSecondMax: 2 * maxRunning,
};

export interface MessageLimits {
  readonly maxMessageBytes: number;
  /** The memory budget for reassembling messages that arrive in several chunks. */
  readonly budget: ByteBudget;
}

/** Creates the limits for one listener or one client connection. */
export function messageLimits(maxMessageBytes: number): MessageLimits {
  return { maxMessageBytes, budget: new ByteBudget(Math.max(maxHeldBytes, 8 * maxMessageBytes)) };
}
