// Patience with a server that is out of reach for a while: it is asked again until it answers, or somebody says stop.

import { Backoff } from "../../base/async/backoff.ts";
import { Status } from "../../base/status.ts";
import { isCompacted, PortalError } from "../../client/errors.ts";
import { systemClock } from "../../io/time/clock.ts";
import { delay } from "../../io/time/delay.ts";

export type Side = "source" | "destination";

/** A call failed; says on which side. */
export class SideError extends Error {
  override readonly name = "SideError";
  readonly side: Side;
  override readonly cause: PortalError;

  constructor(side: Side, cause: PortalError) {
    super(`${side}: ${cause.message}`);
    this.side = side;
    this.cause = cause;
  }

  /** Whether the server may answer later. */
  get isPassing(): boolean {
    const { code, reason } = this.cause;
    return (
      code === Status.UNAVAILABLE ||
      code === Status.DEADLINE_EXCEEDED ||
      reason === "tooManyRequests"
    );
  }

  get isCompacted(): boolean {
    return isCompacted(this.cause);
  }
}

export interface PersistOptions {
  readonly signal?: AbortSignal;
  /** Told at the first failure, and when it answers again. */
  readonly onTrouble: (side: Side, error: Error) => void;
  readonly onRecovered: (side: Side) => void;
}

/** What fails in `act`, as a SideError. */
export async function at<Result>(side: Side, act: () => Promise<Result>): Promise<Result> {
  try {
    return await act();
  } catch (error) {
    throw error instanceof PortalError ? new SideError(side, error) : error;
  }
}

/** As `at`, for what comes one by one. */
export async function* eachAt<Item>(
  side: Side,
  items: AsyncIterable<Item>,
): AsyncGenerator<Item, void> {
  try {
    yield* items;
  } catch (error) {
    throw error instanceof PortalError ? new SideError(side, error) : error;
  }
}

/** `act` must do no harm when it is done twice. Rejects with what is no matter of patience, or when told to stop. */
export async function persist<Result>(
  act: () => Promise<Result>,
  options: PersistOptions,
): Promise<Result> {
  const backoff = new Backoff({ initialMs: 200, maxMs: 3_000 });
  let trouble: Side | undefined;
  for (;;) {
    try {
      const result = await act();
      if (trouble !== undefined) options.onRecovered(trouble);
      return result;
    } catch (error) {
      const mayPass = error instanceof SideError && error.isPassing;
      if (!mayPass || options.signal?.aborted) throw error;
      if (trouble === undefined) options.onTrouble(error.side, error.cause);
      trouble = error.side;
      await delay(systemClock, backoff.nextDelayMs(), options.signal);
    }
  }
}
