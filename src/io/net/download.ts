// Downloads a URL as a stream, with a limit on silence and a limit on the total time.

import { errorText } from "../../base/error-text.ts";
import type { Clock } from "../time/clock.ts";

export interface DownloadOptions {
  /** Longest wait for the response, or for the next part of its body. */
  readonly idleTimeoutMs: number;
  readonly timeoutMs: number;
  readonly signal: AbortSignal;
}

/** A failed download. The message is a clause, such as "the server responded with status 404". */
export class DownloadError extends Error {
  override readonly name = "DownloadError";
  /** Whether another attempt may succeed. */
  readonly isTransient: boolean;

  constructor(message: string, isTransient: boolean) {
    super(message);
    this.isTransient = isTransient;
  }
}

/** Follows redirects and yields the body. The caller must limit its size. */
export async function* download(
  url: string,
  { idleTimeoutMs, timeoutMs, signal }: DownloadOptions,
  clock: Clock,
): AsyncGenerator<Uint8Array> {
  const abort = new AbortController();
  const failAfter = (ms: number, what: string, isTransient: boolean) =>
    clock.setTimer(ms, () => abort.abort(new DownloadError(`${what} ${ms / 1000} s`, isTransient)));
  const awaitData = () => failAfter(idleTimeoutMs, "the server sent nothing for", true);
  const total = failAfter(timeoutMs, "the download took longer than", false);
  let idle = awaitData();
  try {
    const { ok, status, body } = await fetch(url, {
      headers: { "accept-encoding": "identity" },
      signal: AbortSignal.any([signal, abort.signal]),
    });
    if (!ok) {
      const isTransient = status >= 500 || status === 408 || status === 429;
      throw new DownloadError(`the server responded with status ${status}`, isTransient);
    }
    for await (const chunk of body ?? []) {
      idle.cancel();
      yield chunk;
      idle = awaitData();
    }
  } catch (error) {
    if (error instanceof DownloadError || signal.aborted) throw error;
    if (abort.signal.aborted) throw abort.signal.reason;
    // `fetch` reports every failure as "fetch failed", with the reason as its cause.
    const cause = (error as Error).cause ?? error;
    const [first = cause] = cause instanceof AggregateError ? cause.errors : [];
    throw new DownloadError(errorText(first), true);
  } finally {
    idle.cancel();
    total.cancel();
    abort.abort();
  }
}
