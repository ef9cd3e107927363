// Remembers recently closed streams in fixed-size ring buffers. The handling of a frame on a closed
// stream depends on how the stream closed. Frames that were in flight when we sent RST_STREAM are
// ignored, and any other frame is an error by the peer.

const RING_SLOTS = 256;
const RESET_RING_SLOTS = 1024;

export type ClosedHow = "reset-by-us" | "ended" | "unknown";

export class ClosedStreams {
  readonly #ended = new Int32Array(RING_SLOTS);
  #endedAt = 0;
  #reset: Int32Array | undefined = undefined;
  #resetAt = 0;

  /** Records a stream that both sides ended or that the peer reset. */
  addEnded(streamId: number): void {
    this.#ended[this.#endedAt] = streamId;
    this.#endedAt = (this.#endedAt + 1) & (RING_SLOTS - 1);
  }

  addReset(streamId: number): void {
    this.#reset ??= new Int32Array(RESET_RING_SLOTS);
    this.#reset[this.#resetAt] = streamId;
    this.#resetAt = (this.#resetAt + 1) & (RESET_RING_SLOTS - 1);
  }

  lookUp(streamId: number): ClosedHow {
    if (this.#reset?.includes(streamId)) return "reset-by-us";
    return this.#ended.includes(streamId) ? "ended" : "unknown";
  }
}
