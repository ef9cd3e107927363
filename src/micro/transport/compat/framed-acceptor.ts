// Accepts the connections of a "tcp" listener. It greets each client, hands HTTP/2 clients to the
// HTTP listener, and serves clients of version 0.1 itself.

import { repeat } from "../../../base/async/repeat.ts";
import { Wakeup } from "../../../base/async/wakeup.ts";
import type { Connection } from "../../../io/net/network.ts";
import { OutputHost } from "../../../io/net/output.ts";
import type { Clock, Timer } from "../../../io/time/clock.ts";
import type { ListenerState } from "../http/http-unary-call.ts";
import { greet } from "./greeting.ts";
import { ServedConnection, type ServedDependencies } from "./served-connection.ts";

const checkIntervalMs = 5_000;

export class FramedAcceptor {
  readonly #clock: Clock;
  readonly #dependencies: ServedDependencies;
  /** For each greeted client that has sent nothing yet, a function that ends the negotiation. */
  readonly #negotiating = new Set<() => void>();
  readonly #served = new Set<ServedConnection>();
  readonly #emptied = new Wakeup();
  #checkTimer: Timer | undefined;
  #isClosing = false;

  constructor({ handler, running, limits }: ListenerState, clock: Clock) {
    this.#clock = clock;
    const onClose = (served: ServedConnection) => {
      this.#served.delete(served);
      this.#onConnectionRemoved();
    };
    this.#dependencies = { handler, running, ...limits, host: new OutputHost(clock), onClose };
  }

  accept(connection: Connection, passOn: (connection: Connection) => void): void {
    // Close without a greeting, so that the client knows that no call was executed.
    if (this.#isClosing) return connection.destroy();
    const settle = greet(connection, (protocol) => {
      this.#negotiating.delete(settle);
      if (protocol === "http/2") passOn(connection);
      else this.#serve(connection);
      this.#onConnectionRemoved();
    });
    this.#negotiating.add(settle);
  }

  async close(graceMs: number): Promise<void> {
    this.#isClosing = true;
    // A client's first call may be in transit. Switch to the framed protocol, which can report that
    // it was not accepted.
    for (const settle of this.#negotiating) settle();
    for (const served of this.#served) served.drain();
    if (this.#isEmpty) return;
    const cut = this.#clock.setTimer(graceMs, () => {
      for (const served of this.#served) served.abort();
    });
    await this.#emptied.wait();
    cut.cancel();
  }

  get #isEmpty(): boolean {
    return this.#negotiating.size + this.#served.size === 0;
  }

  #serve(connection: Connection): void {
    const served = new ServedConnection(connection, this.#dependencies);
    this.#served.add(served);
    if (this.#isClosing) served.drain();
    this.#checkTimer ??= repeat(this.#clock, checkIntervalMs, () => {
      for (const one of this.#served) one.checkLiveness();
    });
  }

  #onConnectionRemoved(): void {
    if (!this.#isEmpty) return;
    this.#checkTimer?.cancel();
    this.#checkTimer = undefined;
    this.#emptied.wake();
  }
}
