// A read or a numbered write that is still in flight on a member that the client has left. That member may only be slow,
// so its answer competes with the retry. If the read were cancelled instead, one that keeps every
// member busy for a few seconds would move from member to member and never finish.

import { anySignal } from "../../base/async/abort.ts";
import { Status, StatusError } from "../../base/status.ts";

/** The rejection of `Failover.track` for such a call. Its receiver must call `race`. */
export class OpenAttempt extends StatusError {
  static readonly text = "The member stopped responding";
  readonly response: Promise<unknown>;
  readonly #cancel: () => void;

  constructor(response: Promise<unknown>, cancel: () => void) {
    super(Status.UNAVAILABLE, OpenAttempt.text);
    this.response = response;
    this.#cancel = cancel;
  }

  /**
   * Resolves to the first response of this attempt or `retry`, and cancels the other. It rejects with
   * the retry's error if that comes first, because the member that was left may be dead.
   */
  async race<Response>(
    retry: (signal: AbortSignal) => Promise<Response>,
    outer?: AbortSignal,
  ): Promise<Response> {
    const response = this.response as Promise<Response>;
    const answered = new AbortController();
    response.then(() => answered.abort()).catch(() => {});
    const { signal, dispose } = anySignal([outer, answered.signal]);
    try {
      return await retry(signal);
    } catch (error) {
      if (answered.signal.aborted) return response;
      throw error;
    } finally {
      dispose();
      this.#cancel();
    }
  }
}
