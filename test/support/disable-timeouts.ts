// Helps to test that closing or cancelling ends a wait. Such a test would also pass if a timeout of
// the product ended the wait a few seconds later, so that timeout must be unable to fire.
import { Socket } from "node:net";
import { onTestFinished } from "vitest";

/** A timeout, grace period or TTL that is longer than any test may run. */
export const neverMs = 3_600_000;

/**
 * Extends every timer and socket timeout of at least `minMs` that the current test starts to
 * `neverMs`. Use it for timeouts that have neither an option nor an injected clock.
 */
export function disableTimeouts(minMs = 1_000): void {
  const setTimer = globalThis.setTimeout;
  const setSocketTimeout = Socket.prototype.setTimeout;
  const extended = (delayMs: number): number => (delayMs >= minMs ? neverMs : delayMs);
  globalThis.setTimeout = new Proxy(setTimer, {
    apply: (_target, _this, [callback, delayMs, ...rest]) =>
      setTimer(callback, extended(delayMs), ...rest),
  });
  Socket.prototype.setTimeout = function (timeoutMs, callback) {
    return setSocketTimeout.call(this, extended(timeoutMs), callback);
  };
  onTestFinished(() => {
    globalThis.setTimeout = setTimer;
    Socket.prototype.setTimeout = setSocketTimeout;
  });
}
