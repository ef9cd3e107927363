// Retries calls to a temporarily unavailable cluster, and tags errors with the side of the copy
// that failed.

import { Backoff } from "../../base/async/backoff.ts";
import { Status } from "../../base/status.ts";
import { isCompacted, PortalError, RolledBackError } from "../../client/errors.ts";
import { systemClock } from "../../io/time/clock.ts";
import { delay } from "../../io/time/delay.ts";

export type Side = "source" | "destination";

/** A failed call to the source or the destination. */
export class SideError extends Error {
  override readonly name = "SideError";
  readonly side: Side;
  override readonly cause: PortalError;

  constructor(side: Side, cause: PortalError) {
    super(`${side}: ${cause.message}`);
    this.side = side;
    this.cause = cause;
  }

  /** True if a retry may succeed. */
  get isTransient(): boolean {
    const { code, reason } = this.cause;
    return (
      code === Status.UNAVAILABLE ||
      code === Status.DEADLINE_EXCEEDED ||
      reason === "tooManyRequests"
    );
  }

  /** False after a rollback of the source, which must not be copied over the destination unasked. */
  get isCompacted(): boolean {
    return isCompacted(this.cause) && !(this.cause instanceof RolledBackError);
  }
}

export interface RetryOptions {
  readonly signal?: AbortSignal;
  /** Called on the first failure. `onRecovered` is called when a retry succeeds. */
  readonly onUnavailable: (side: Side, error: Error) => void;
  readonly onRecovered: (side: Side) => void;
}

/** Runs `act`, and wraps a PortalError in a SideError. */
export async function onSide<Result>(side: Side, act: () => Promise<Result>): Promise<Result> {
  try {
    return await act();
  } catch (error) {
    throw error instanceof PortalError ? new SideError(side, error) : error;
  }
}

/** Yields `items`, and wraps a PortalError in a SideError. */
export async function* iterateOnSide<Item>(
  side: Side,
  items: AsyncIterable<Item>,
): AsyncGenerator<Item, void> {
  try {
    yield* items;
  } catch (error) {
    throw error instanceof PortalError ? new SideError(side, error) : error;
  }
}

/**
 * Retries the idempotent `act` with backoff. Rejects on a permanent error, or on any error after
 * the signal aborts.
 */
export async function retryTransient<Result>(
  act: () => Promise<Result>,
  options: RetryOptions,
): Promise<Result> {
  const backoff = new Backoff({ initialMs: 200, maxMs: 3_000 });
  let unavailableSide: Side | undefined;
  for (;;) {
    try {
      const result = await act();
      if (unavailableSide !== undefined) options.onRecovered(unavailableSide);
      return result;
    } catch (error) {
      const isRetryable = error instanceof SideError && error.isTransient;
      if (!isRetryable || options.signal?.aborted) throw error;
      if (unavailableSide === undefined) options.onUnavailable(error.side, error.cause);
      unavailableSide = error.side;
      await delay(systemClock, backoff.nextDelayMs(), options.signal);
    }
  }
}
