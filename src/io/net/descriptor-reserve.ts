// Keeps file descriptors back from connections, for the files of the log and the database. It goes by what the whole
// process has open, so listeners need not know of each other, nor of how many files a store has come to.
// Where the system does not tell (no /proc), every connection is taken.

import type { Server, Socket } from "node:net";
import { type Descriptors, readDescriptors } from "../runtime/process-stats.ts";
import { type Clock, systemClock } from "../time/clock.ts";
import { type RejectedConnection, socketAddress } from "./tls-accept.ts";

/** Peers may take half of what is kept from clients: a crowd of those must not cut a member off from its cluster. */
export type ListenerRole = "clients" | "peers";

/** etcd's number. Of a low limit a third is kept. */
const maxReserve = 150;
/** Of what is to spare, a listener gives away this part before it counts again: others do so at the same time. */
const sharePerCount = 1 / 8;
const maxCountAgeMs = 5000;
/** Before Linux 6.2 counting lists them all, so the more there are, the longer a count has to do. */
const countAgeMsPerDescriptor = 0.1;

export class DescriptorReserve {
  readonly #share: number;
  readonly #clock: Pick<Clock, "now">;
  readonly #read: () => Descriptors | undefined;
  /** As last read; undefined where the system does not tell. */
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

  /** Whether a connection that was just accepted may stay. */
  admits(): boolean {
    if (this.#max === undefined) return true;
    const nowMs = this.#clock.now();
    const isSpent = this.#allowance <= 0 && !this.#isReached;
    if (isSpent || nowMs >= this.#countExpiresAtMs) this.#count(nowMs, this.#max);
    this.#allowance--;
    return !this.#isReached;
  }

  #count(nowMs: number, maxLast: number): void {
    // To count takes a descriptor too.
    const { open, max } = this.#read() ?? { open: maxLast, max: maxLast };
    this.#max = max;
    const spare = max - open - Math.min(maxReserve, max / 3) * this.#share;
    this.#isReached = spare < 0;
    this.#allowance = spare * sharePerCount;
    this.#countExpiresAtMs = nowMs + Math.min(maxCountAgeMs, open * countAgeMsPerDescriptor);
  }
}

/**
 * Closes connections that would eat into the reserve before anybody hears of them, also before a TLS handshake.
 * To be called when the server has all its listeners for "connection".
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
