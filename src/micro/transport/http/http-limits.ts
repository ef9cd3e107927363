// What the ends of a connection between services hold for each other. All calls to a node share one connection, so no
// few of them may use up what the others need.

import { ByteBudget } from "../../../base/limits/byte-budget.ts";
import type { Http2Options } from "../../../rpc/http2/types.ts";
import { maxRunning } from "../calls/running-calls.ts";

const maxHeldBytes = 256 * 1024 * 1024;

export const http2Options: Http2Options = {
  // A stream that nobody reads keeps its window of 1 MiB, out of the connection's.
  connectionWindowBytes: 2 * maxHeldBytes,
  sessionBytesMax: maxHeldBytes,
  // All calls may be given up at once. That gains a caller nothing: they count until their handlers return.
  resetsPerSecondMax: 2 * maxRunning,
};

export interface MessageLimits {
  readonly messageBytesMax: number;
  /** For messages that come in pieces. */
  readonly budget: ByteBudget;
}

/** For one listener, or one connection of a caller. */
export function messageLimits(messageBytesMax: number): MessageLimits {
  return { messageBytesMax, budget: new ByteBudget(Math.max(maxHeldBytes, 8 * messageBytesMax)) };
}
