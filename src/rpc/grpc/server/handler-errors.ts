// The default `onHandlerError`, which receives handler exceptions other than StatusError. The
// client gets "internal error", and the details go to a process warning. Warnings are limited to
// one per second, with a count of those suppressed, so that a client cannot fill the disk by
// provoking errors.

import { AssertionError } from "../../../base/assert.ts";
import { RateLimitedLogger } from "../../../base/log/rate-limited-logger.ts";
import type { Clock } from "../../../io/time/clock.ts";
import type { MethodInfo } from "../types.ts";

export class HandlerErrors {
  readonly #limited: RateLimitedLogger;

  constructor(clock: Clock) {
    this.#limited = new RateLimitedLogger({ periodMs: 1_000 }, clock);
  }

  /**
   * Emits a process warning for the error. An AssertionError is rethrown instead, which terminates
   * the process.
   */
  readonly report = (
    error: unknown,
    method: Pick<MethodInfo, "path">,
    statusMessage = "internal error",
  ): void => {
    if (error instanceof AssertionError) {
      process.nextTick(() => {
        throw error;
      });
      return;
    }
    this.#limited.log((suppressed) => {
      const others = suppressed === 0 ? "" : ` (${suppressed} earlier warnings suppressed)`;
      const detail = error instanceof Error ? (error.stack ?? error.message) : String(error);
      const text = `the handler of ${method.path} failed${others}; the client received "${statusMessage}"`;
      process.emitWarning(text, { type: "HandlerWarning", detail });
    });
  };
}
