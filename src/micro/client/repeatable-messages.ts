// What a caller streams, kept from its beginning until the first reply comes, so that the call can begin again at another node.
// At most `maxKeptBytes` are kept; after more it can not be repeated.

const maxKeptBytes = 256 * 1024;

export class RepeatableMessages {
  readonly #source: AsyncIterator<Uint8Array>;
  #kept: Uint8Array[] = [];
  #keptBytes = 0;
  /** How many came before the first one that is kept. */
  #dropped = 0;
  #isKeeping = true;
  #hasEnded = false;
  #failure: unknown;
  /** Asked of the source by whoever reads at the moment: an attempt that failed may have left it behind. */
  #coming: Promise<void> | undefined;

  constructor(source: AsyncIterable<Uint8Array>) {
    this.#source = source[Symbol.asyncIterator]();
  }

  get canRepeat(): boolean {
    return this.#dropped === 0 && this.#failure === undefined;
  }

  /** Why the caller's messages ended early. */
  get failure(): unknown {
    return this.#failure;
  }

  /** Lets go of what was read. */
  stopKeeping(): void {
    this.#isKeeping = false;
  }

  /** From the beginning. Who reads earlier has to stop by then. */
  async *read(): AsyncGenerator<Uint8Array> {
    for (let at = 0; ; at++) {
      while (at >= this.#dropped + this.#kept.length) {
        if (this.#failure !== undefined) throw this.#failure;
        if (this.#hasEnded) return;
        this.#coming ??= this.#take();
        await this.#coming;
      }
      yield this.#kept[at - this.#dropped] as Uint8Array;
      if (this.#isKeeping && this.#keptBytes <= maxKeptBytes) continue;
      this.#isKeeping = false;
      const count = at + 1 - this.#dropped;
      this.#kept.splice(0, count);
      this.#dropped += count;
    }
  }

  /** The source is told that nobody wants the rest; not waited for, since it may be in a wait of its own. */
  close(): void {
    // The call is over, so nobody is left to hear of a failure.
    if (!this.#hasEnded) this.#source.return?.()?.catch(() => undefined);
  }

  async #take(): Promise<void> {
    try {
      const { done, value } = await this.#source.next();
      if (done) {
        this.#hasEnded = true;
      } else {
        this.#kept.push(value);
        this.#keptBytes += value.length;
      }
    } catch (error) {
      this.#hasEnded = true;
      this.#failure = error ?? new TypeError("The caller's messages ended with an error");
    } finally {
      this.#coming = undefined;
    }
  }
}
