// Keeps the process alive while somebody waits, for owners whose sockets and timers do not: so a program ends when its work
// is done, without having to close what is idle.

import { inRootContext } from "../../base/async/call-context.ts";

/** The timer is kept this long for the next who waits: making one costs more than a call. */
const timerReuseMs = 10_000;

export class ProcessKeepAlive {
  #holders = 0;
  #timer: NodeJS.Timeout | undefined;

  /** Each is followed by one `release`. */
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
