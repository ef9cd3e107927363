// Lingering close. After our side of a connection has closed, the peer gets a limited time to read
// the remaining data and close its side. The limit keeps a peer from holding a finished connection
// open.

import type { Clock } from "../time/clock.ts";
import type { Output } from "./output.ts";

/**
 * The peer has `lingerMs` to close its side. That time is extended while data is pending, unless a
 * write has stalled for `stallMs`.
 */
const lingerMs = 1_000;
const stallMs = 60_000;

export interface Lingering {
  readonly isClosed: boolean;
  readonly output: Output;
  /** Closes the connection immediately. */
  destroy(): void;
}

/**
 * Destroys the connection unless it closes in time. `mayWait` is called while data is still
 * pending, and can return false to destroy the connection anyway.
 */
export function linger(connection: Lingering, clock: Clock, mayWait = () => true): void {
  const check = (): void => {
    if (connection.isClosed) return;
    const { output } = connection;
    const isProgressing = clock.now() - output.stalledSinceMs < stallMs;
    if (output.pendingBytes > 0 && isProgressing && mayWait()) linger(connection, clock, mayWait);
    else connection.destroy();
  };
  clock.setTimer(lingerMs, check, { unref: true });
}
