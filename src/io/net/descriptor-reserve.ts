// Reserves file descriptors for the WAL and the database by rejecting connections when few are
// left. It counts the descriptors of the whole process, so a listener needs to know neither about
// other listeners nor about the store's files. On systems without /proc, every connection is
// accepted.

import type { Server, Socket } from "node:net";
import { type Descriptors, readDescriptors } from "../runtime/process-stats.ts";
import { type Clock, systemClock } from "../time/clock.ts";
import { type RejectedConnection, socketAddress } from "./tls-accept.ts";

/**
 * Peer listeners may use half of the reserve, so that a flood of clients cannot cut a member off
 * from its cluster.
 */
export type ListenerRole = "clients" | "peers";

/** The same reserve as etcd's. With a low limit, a third of the limit is reserved instead. */
const maxReserve = 150;
/**
 * Fraction of the spare descriptors that a listener may use before it counts again. Other listeners
 * use them at the same time.
 */
const sharePerCount = 1 / 8;
const maxCountAgeMs = 5000;
/**
 * Before Linux 6.2, counting lists all descriptors. The more there are, the longer a count is
 * reused.
 */
const countAgeMsPerDescriptor = 0.1;

export class DescriptorReserve {
  readonly #share: number;
  readonly #clock: Pick<Clock, "now">;
  readonly #read: () => Descriptors | undefined;
  /** The descriptor limit as last read, or undefined if the system does not report it. */
  #max: number | undefined;
  #allowance = 0;
  #isReached = false;
  #countExpiresAtMs = 0;

  constructor(
    role: ListenerRole,
    dependencies: {
      readonly clock: Pick<Clock, "now">;
      readonly read: () => Descriptors | undefined;
    },
  ) {
    this.#share = role === "peers" ? 0.5 : 1;
    this.#clock = dependencies.clock;
    this.#read = dependencies.read;
    this.#max = this.#read()?.max;
  }

  /** Returns true if a connection that was just accepted may be kept. */
  admits(): boolean {
    if (this.#max === undefined) return true;
    const nowMs = this.#clock.now();
    const isSpent = this.#allowance <= 0 && !this.#isReached;
    if (isSpent || nowMs >= this.#countExpiresAtMs) this.#count(nowMs, this.#max);
    this.#allowance--;
    return !this.#isReached;
  }

  #count(nowMs: number, maxLast: number): void {
    // Counting needs a descriptor itself, so a failure means that none are left.
    const { open, max } = this.#read() ?? { open: maxLast, max: maxLast };
    this.#max = max;
    const spare = max - open - Math.min(maxReserve, max / 3) * this.#share;
    this.#isReached = spare < 0;
    this.#allowance = spare * sharePerCount;
    this.#countExpiresAtMs = nowMs + Math.min(maxCountAgeMs, open * countAgeMsPerDescriptor);
  }
}

/**
 * Closes connections that would use up the reserve, before any "connection" listener or TLS
 * handshake sees them. Call it after all "connection" listeners have been added to the server.
 */
export function keepDescriptorReserve(
  server: Server,
  role: ListenerRole,
  onRejected?: (rejected: RejectedConnection) => void,
): void {
  const reserve = new DescriptorReserve(role, { clock: systemClock, read: readDescriptors });
  const listeners = server.listeners("connection");
  server.removeAllListeners("connection");
  server.on("connection", (socket: Socket) => {
    if (reserve.admits()) {
      for (const listener of listeners) listener.call(server, socket);
      return;
    }
    const remoteAddress = socketAddress(socket.remoteAddress, socket.remotePort);
    socket.destroy();
    const reason = "too many open files: raise the limit (ulimit -n, LimitNOFILE)";
    onRejected?.({
      remoteAddress,
      serverName: "",
      certificate: undefined,
      reason,
      isSilent: false,
    });
  });
}
