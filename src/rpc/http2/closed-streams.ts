// Remembers recently closed streams in fixed-size ring buffers. The handling of a frame on a closed
// stream depends on how the stream closed. Frames that were in flight when we sent RST_STREAM are
// ignored, and any other frame is an error by the peer.

const endedSlots = 256;
const resetSlots = 1024;

export type CloseReason = "reset-by-us" | "ended" | "unknown";

export class ClosedStreams {
  readonly #ended = new Int32Array(endedSlots);
  #endedAt = 0;
  #reset: Int32Array | undefined = undefined;
  #resetAt = 0;

  /** Records a stream that both sides ended or that the peer reset. */
  addEnded(streamId: number): void {
    this.#ended[this.#endedAt] = streamId;
    this.#endedAt = (this.#endedAt + 1) & (endedSlots - 1);
  }

  addReset(streamId: number): void {
    this.#reset ??= new Int32Array(resetSlots);
    this.#reset[this.#resetAt] = streamId;
    this.#resetAt = (this.#resetAt + 1) & (resetSlots - 1);
  }

  lookUp(streamId: number): CloseReason {
    if (this.#reset?.includes(streamId)) return "reset-by-us";
    return this.#ended.includes(streamId) ? "ended" : "unknown";
  }
}
