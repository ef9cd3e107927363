// Accepts the connections of a "tcp" listener. It greets each client, hands HTTP/2 clients to the
// HTTP listener, and serves clients of version 0.1 itself.

import { repeat } from "../../../base/async/repeat.ts";
import { Wakeup } from "../../../base/async/wakeup.ts";
import type { Connection } from "../../../io/net/network.ts";
import { OutputHost } from "../../../io/net/output.ts";
import type { Clock, Timer } from "../../../io/time/clock.ts";
import type { Serving } from "../http/http-unary-call.ts";
import { greet } from "./greeting.ts";
import { ServedConnection, type ServedDependencies } from "./served-connection.ts";

const lookEveryMs = 5_000;

export class FramedCallers {
  readonly #clock: Clock;
  readonly #parts: ServedDependencies;
  /** For each greeted client that has sent nothing yet, a function that ends the negotiation. */
  readonly #silent = new Set<() => void>();
  readonly #served = new Set<ServedConnection>();
  readonly #emptied = new Wakeup();
  #looks: Timer | undefined;
  #isClosing = false;

  constructor({ handler, running, limits }: Serving, clock: Clock) {
    this.#clock = clock;
    const onClose = (served: ServedConnection) => {
      this.#served.delete(served);
      this.#onFewer();
    };
    this.#parts = { handler, running, ...limits, host: new OutputHost(clock), onClose };
  }

  accept(connection: Connection, passOn: (connection: Connection) => void): void {
    // Close without a greeting, so that the client knows that no call was executed.
    if (this.#isClosing) return connection.destroy();
    const settle = greet(connection, (spoken) => {
      this.#silent.delete(settle);
      if (spoken === "http/2") passOn(connection);
      else this.#serve(connection);
      this.#onFewer();
    });
    this.#silent.add(settle);
  }

  async close(graceMs: number): Promise<void> {
    this.#isClosing = true;
    // A client's first call may be in transit. Switch to the framed protocol, which can report that
    // it was not accepted.
    for (const settle of this.#silent) settle();
    for (const served of this.#served) served.leave();
    if (this.#isEmpty) return;
    const cut = this.#clock.setTimer(graceMs, () => {
      for (const served of this.#served) served.cut();
    });
    await this.#emptied.wait();
    cut.cancel();
  }

  get #isEmpty(): boolean {
    return this.#silent.size + this.#served.size === 0;
  }

  #serve(connection: Connection): void {
    const served = new ServedConnection(connection, this.#parts);
    this.#served.add(served);
    if (this.#isClosing) served.leave();
    this.#looks ??= repeat(this.#clock, lookEveryMs, () => {
      for (const one of this.#served) one.look();
    });
  }

  #onFewer(): void {
    if (!this.#isEmpty) return;
    this.#looks?.cancel();
    this.#looks = undefined;
    this.#emptied.wake();
  }
}
