// The end of a connection whose own side is closed: the other end gets the time to read what is left and to close its side,
// but no more than that, so that nobody holds a connection that is over.

import type { Clock } from "../time/clock.ts";
import type { Output } from "./output.ts";

/** How long the other end may take to close its side after we have closed ours, and to read something of what it still gets. */
const lingerMs = 1_000;
const stallMs = 60_000;

export interface Lingering {
  readonly isClosed: boolean;
  readonly output: Output;
  /** Cuts it off. */
  destroy(): void;
}

/** `mayWait` is asked where something is still to be read: false cuts the connection off all the same. */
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
