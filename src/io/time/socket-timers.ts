// Timers for a process whose timer functions are all fakes. Each is the idle timeout of a socket that
// never connects, which Node schedules without calling those functions. Such a timeout does not keep
// the process alive, so a message port does that while any referenced timer is pending.

import { Socket } from "node:net";

/** The methods of Node's Timeout that the library uses. */
type SocketTimer = Record<"ref" | "unref" | "refresh" | "close", () => unknown>;

export function socketTimers() {
  const { port1: port } = new MessageChannel();
  const referenced = new Set<Socket>();
  const starter =
    (repeats: boolean) =>
    (callback: (...args: unknown[]) => void, delayMs = 1, ...args: unknown[]): SocketTimer => {
      const socket = new Socket();
      const state = { hasRef: true, isPending: false };
      const update = (change: Partial<typeof state>): SocketTimer => {
        const { hasRef, isPending } = Object.assign(state, change);
        if (hasRef && isPending && !socket.destroyed) referenced.add(socket);
        else referenced.delete(socket);
        if (referenced.size > 0) port.ref();
        else port.unref();
        return timer;
      };
      const timer: SocketTimer = {
        ref: () => update({ hasRef: true }),
        unref: () => update({ hasRef: false }),
        refresh() {
          // Node's timers also treat a delay that is out of range as 1 ms.
          socket.setTimeout(delayMs >= 1 && delayMs < 2 ** 31 ? delayMs : 1);
          return update({ isPending: true });
        },
        close() {
          socket.destroy();
          return update({ isPending: false });
        },
      };
      socket.on("timeout", () => {
        if (repeats) timer.refresh();
        else update({ isPending: false });
        callback(...args);
      });
      timer.refresh();
      return timer;
    };
  const clear = (timer: SocketTimer | undefined): void => void timer?.close();
  return {
    setTimeout: starter(false),
    setInterval: starter(true),
    clearTimeout: clear,
    clearInterval: clear,
  };
}
