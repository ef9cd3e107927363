// Joins two connections, so that each one's bytes, end and closure pass to the other with
// backpressure.

import type { Connection } from "./network.ts";

/** Replaces the handlers of both connections. `onClose` is called once for each of them. */
export function splice(
  first: Connection,
  second: Connection,
  onClose?: (closed: Connection) => void,
): void {
  const forward = (from: Connection, to: Connection): void => {
    from.handler = {
      onData: (chunk) => {
        if (!to.write(chunk)) from.pause();
      },
      // The write buffer of `from` has drained, so reading from `to` can resume.
      onWritable: () => to.resume(),
      onEnd: () => to.end(),
      onClose: (error) => {
        onClose?.(from);
        to.destroy(error);
      },
    };
  };
  forward(first, second);
  forward(second, first);
}
