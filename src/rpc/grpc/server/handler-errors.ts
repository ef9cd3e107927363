// What becomes of exceptions out of handlers that are no StatusError, unless the server's owner has a use for them: the
// client hears "internal error", and whoever runs the server reads the rest. A client that makes them on purpose does not
// fill the disk: there is one warning a second, with the number of those left out.

import { AssertionError } from "../../../base/assert.ts";
import type { Clock } from "../../../io/time/clock.ts";
import type { MethodInfo } from "../types.ts";

const pauseMs = 1_000;

export class HandlerErrors {
  readonly #clock: Clock;
  #quietUntilMs = Number.NEGATIVE_INFINITY;
  #untold = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Failed assertions end the process; all else is a process warning. */
  readonly tell = (
    error: unknown,
    method: Pick<MethodInfo, "path">,
    told = "internal error",
  ): void => {
    if (error instanceof AssertionError) {
      process.nextTick(() => {
        throw error;
      });
      return;
    }
    const nowMs = this.#clock.now();
    if (nowMs < this.#quietUntilMs) {
      this.#untold++;
      return;
    }
    this.#quietUntilMs = nowMs + pauseMs;
    const others = this.#untold === 0 ? "" : ` (and ${this.#untold} before)`;
    this.#untold = 0;
    const detail = error instanceof Error ? (error.stack ?? error.message) : String(error);
    const text = `the handler of ${method.path} failed${others}; the client was told "${told}"`;
    process.emitWarning(text, { type: "HandlerWarning", detail });
  };
}
