// Keeps the process alive while calls are in flight, for owners whose sockets and timers are
// unreferenced. A program can then exit when its work is done, without closing idle connections
// first.

import { inRootContext } from "../../base/async/call-context.ts";

/** The timer is reused for this long, because creating one costs more than a call does. */
const timerReuseMs = 10_000;

export class ProcessKeepAlive {
  #holders = 0;
  #timer: NodeJS.Timeout | undefined;

  /** Keeps the process alive until the matching `release`. */
  acquire(): void {
    if (this.#holders++ > 0) return;
    if (this.#timer === undefined) this.#arm();
    else this.#timer.ref();
  }

  release(): void {
    if (--this.#holders === 0) this.#timer?.unref();
  }

  async during<Result>(work: Promise<Result>): Promise<Result> {
    this.acquire();
    try {
      return await work;
    } finally {
      this.release();
    }
  }

  #arm(): void {
    const renew = (): void => {
      this.#timer = undefined;
      if (this.#holders > 0) this.#arm();
    };
    this.#timer = inRootContext(() => setTimeout(renew, timerReuseMs));
  }
}
