// gzip and deflate on single messages. Both directions are synchronous, so that messages keep their order without
// a queue; what a message may expand to is bounded before it is expanded.

import { Status } from "../../base/status.ts";
import { nodeZlib } from "../../io/node-modules.ts";
import { frameHeaderBytes, type ReadFailure, writeFrameHeader } from "./message-reader.ts";
import type { Encoding } from "./types.ts";

/** Value of grpc-accept-encoding. */
export const acceptEncoding = "gzip,deflate";

/** The encoding by its header value; undefined for one that is not known here. */
export function parseEncoding(text: string | undefined): Encoding | undefined {
  if (text === undefined || text === "" || text === "identity") return "identity";
  return text === "gzip" || text === "deflate" ? text : undefined;
}

/** True when a grpc-accept-encoding value names the encoding. */
export function acceptsEncoding(text: string | undefined, encoding: Encoding): boolean {
  if (text === undefined) return false;
  return text.split(",").some((name) => name.trim().toLowerCase() === encoding);
}

/** The compressed message behind its prefix. */
export function compressedFrame(
  encoding: Exclude<Encoding, "identity">,
  message: Uint8Array,
): Buffer {
  const { gzipSync, deflateSync, constants } = nodeZlib();
  const compress = encoding === "gzip" ? gzipSync : deflateSync;
  const payload = compress(message, { level: constants.Z_BEST_SPEED });
  const frame = Buffer.allocUnsafe(frameHeaderBytes + payload.length);
  writeFrameHeader(frame, true, payload.length);
  payload.copy(frame, frameHeaderBytes);
  return frame;
}

/** The expanded message, or why there is none. Never allocates more than `limitBytes` for it. */
export function expandMessage(
  encoding: Encoding,
  source: Buffer,
  start: number,
  end: number,
  limitBytes: number,
): Buffer | ReadFailure {
  if (encoding === "identity") {
    const message = "grpc: compressed flag set with identity or empty encoding";
    return { code: Status.INTERNAL, message };
  }
  if (start === end) return Buffer.alloc(0);
  try {
    // It tells the two formats by their first bytes.
    return nodeZlib().unzipSync(source.subarray(start, end), {
      maxOutputLength: Math.max(1, Math.min(limitBytes, 0x7fffffff)),
    });
  } catch (error) {
    if ((error as { code?: string }).code === "ERR_BUFFER_TOO_LARGE") {
      const message = `grpc: received message after decompression larger than max ${limitBytes}`;
      return { code: Status.RESOURCE_EXHAUSTED, message };
    }
    const message = `grpc: failed to decompress the received message: ${(error as Error).message}`;
    return { code: Status.INTERNAL, message };
  }
}
