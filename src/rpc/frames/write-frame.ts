// Writes frames directly into a connection's output buffer, in the format `| type 4 B | length 4 B
// | payload |`, big-endian.

import { copyRange, writeUint32 } from "../../base/bytes.ts";
import { frameHeaderBytes } from "./frame-reader.ts";

/**
 * A buffer that frames are written to. Call `reserve`, write into `bytes` at the returned offset,
 * and update `length`.
 */
export interface FrameTarget {
  bytes: Buffer;
  length: number;
  reserve(bytes: number): number;
}

/** Writes a frame whose payload is source[start, end). */
export function writeFrame(
  target: FrameTarget,
  type: number,
  source: Uint8Array,
  start: number,
  end: number,
): void {
  const at = target.reserve(frameHeaderBytes + end - start);
  const from = writeHeader(target.bytes, at, type, end - start);
  target.length = copyRange(source, start, end, target.bytes, from);
}

/** Writes a frame header at `at` and returns the offset of the payload. */
export function writeHeader(bytes: Buffer, at: number, type: number, length: number): number {
  return writeUint32(bytes, writeUint32(bytes, at, type), length);
}
