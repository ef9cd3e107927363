// Copies many short ranges between the same two buffers.
//
// A native copy needs a view of the source range, and creating that view takes several times as
// long as moving a hundred bytes. A copier instead keeps a DataView of each buffer and moves words.

import { copyRange, emptyBytes, viewOf } from "./bytes.ts";

/** Longer ranges are faster to copy natively. */
const maxShortBytes = 256;

/** Each loop needs a copier of its own, which keeps the last source and target alive. */
export class RangeCopier {
  #source: Uint8Array = emptyBytes;
  #target: Uint8Array = emptyBytes;
  #sourceView: DataView | undefined;
  #targetView: DataView | undefined;

  /** Like `copyRange`. The two ranges must not overlap. */
  copy(source: Uint8Array, start: number, end: number, target: Uint8Array, at: number): number {
    if (target !== this.#target) {
      this.#target = target;
      this.#targetView = undefined;
    }
    if (source !== this.#source) {
      // A source that is used only once does not repay its DataView.
      this.#source = source;
      this.#sourceView = undefined;
      return copyRange(source, start, end, target, at);
    }
    if (end - start > maxShortBytes) return copyRange(source, start, end, target, at);
    this.#sourceView ??= viewOf(source);
    this.#targetView ??= viewOf(target);
    const from = this.#sourceView;
    const to = this.#targetView;
    for (; start + 8 <= end; start += 8, at += 8) {
      to.setInt32(at, from.getInt32(start, true), true);
      to.setInt32(at + 4, from.getInt32(start + 4, true), true);
    }
    while (start < end) target[at++] = source[start++] as number;
    return at;
  }
}
