// Buffers a request stream until the first reply arrives, so that the call can be replayed on
// another node. A stream that exceeds `maxBufferedBytes` cannot be replayed.

const maxBufferedBytes = 256 * 1024;

export class ReplayBuffer {
  readonly #source: AsyncIterator<Uint8Array>;
  #buffer: Uint8Array[] = [];
  #bufferedBytes = 0;
  /** Number of messages dropped from the front of the buffer. */
  #dropped = 0;
  #isBuffering = true;
  #hasEnded = false;
  #failure: unknown;
  /**
   * The pending read from the source. It is shared because a failed attempt may have left it in
   * flight.
   */
  #pendingRead: Promise<void> | undefined;

  constructor(source: AsyncIterable<Uint8Array>) {
    this.#source = source[Symbol.asyncIterator]();
  }

  get canRepeat(): boolean {
    return this.#dropped === 0 && this.#failure === undefined;
  }

  /** The error that the caller's request stream threw, if any. */
  get failure(): unknown {
    return this.#failure;
  }

  /** Stops buffering, so that messages are dropped once they have been read. */
  stopBuffering(): void {
    this.#isBuffering = false;
  }

  /** Yields the messages from the beginning. Any previous reader must have stopped. */
  async *read(): AsyncGenerator<Uint8Array> {
    for (let at = 0; ; at++) {
      while (at >= this.#dropped + this.#buffer.length) {
        if (this.#failure !== undefined) throw this.#failure;
        if (this.#hasEnded) return;
        this.#pendingRead ??= this.#readNext();
        await this.#pendingRead;
      }
      yield this.#buffer[at - this.#dropped] as Uint8Array;
      if (this.#isBuffering && this.#bufferedBytes <= maxBufferedBytes) continue;
      this.#isBuffering = false;
      const count = at + 1 - this.#dropped;
      this.#buffer.splice(0, count);
      this.#dropped += count;
    }
  }

  /** Asks the source to stop. It does not wait, because the source may be blocked. */
  close(): void {
    // The call is over, so there is nowhere to report a failure.
    if (!this.#hasEnded) this.#source.return?.()?.catch(() => undefined);
  }

  async #readNext(): Promise<void> {
    try {
      const { done, value } = await this.#source.next();
      if (done) {
        this.#hasEnded = true;
      } else {
        this.#buffer.push(value);
        this.#bufferedBytes += value.length;
      }
    } catch (error) {
      this.#hasEnded = true;
      this.#failure = error ?? new TypeError("The request stream failed without an error value");
    } finally {
      this.#pendingRead = undefined;
    }
  }
}
