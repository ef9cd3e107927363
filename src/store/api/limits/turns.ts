// Long work in small pieces: everyone who waits gets one piece after the other, and everything else a member does gets
// its turn of the event loop after a few milliseconds of them, however many wait.

import type { Steps } from "../../../base/async/steps.ts";

const turnMs = 4;
const laterMs = 10;

export class Turns {
  readonly #now: () => number;
  #waiting: (() => void)[] = [];
  #isScheduled = false;
  readonly #later: (() => void)[] = [];
  #timer: NodeJS.Timeout | undefined = undefined;

  /** `now` in milliseconds, with a fraction. */
  constructor(now: () => number = () => performance.now()) {
    this.#now = now;
  }

  /** Runs `piece` soon, never now. It may ask for the next one itself. */
  add(piece: () => void): void {
    this.#waiting.push(piece);
    this.#schedule();
  }

  /** What `piece` gives or throws in its turn. */
  call<Result>(piece: () => Result): Promise<Result> {
    return new Promise((resolve, reject) => {
      this.add(() => {
        try {
          resolve(piece());
        } catch (error) {
          reject(error);
        }
      });
    });
  }

  /** Each step is a piece. */
  async run<Result>(steps: Steps<Result>): Promise<Result> {
    for (;;) {
      const step = await this.call(() => steps.next());
      if (step.done) return step.value;
    }
  }

  /** Runs `piece` after some milliseconds: for those who wait for something that nobody tells them of. */
  addLater(piece: () => void): void {
    this.#later.push(piece);
    this.#timer ??= setTimeout(() => {
      this.#timer = undefined;
      for (const one of this.#later.splice(0)) this.add(one);
    }, laterMs).unref();
  }

  #schedule(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    setImmediate(() => this.#run());
  }

  #run(): void {
    this.#isScheduled = false;
    const pieces = this.#waiting;
    this.#waiting = [];
    const endMs = this.#now() + turnMs;
    let done = 0;
    while (done < pieces.length) {
      (pieces[done++] as () => void)();
      if (this.#now() >= endMs) break;
    }
    // Whoever asked again meanwhile comes after those who have not had their turn.
    if (done < pieces.length) this.#waiting = pieces.slice(done).concat(this.#waiting);
    if (this.#waiting.length > 0) this.#schedule();
  }
}
