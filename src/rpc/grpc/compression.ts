// Compresses and decompresses individual messages with gzip or deflate. Both directions are
// synchronous, so messages stay in order without a queue. The decompressed size is limited during
// decompression.

import { Status } from "../../base/status.ts";
import { nodeZlib } from "../../io/node-modules.ts";
import type { Failure } from "./failure.ts";
import { frameHeaderBytes, writeFrameHeader } from "./message-reader.ts";
import type { Encoding } from "./types.ts";

/** The value of the grpc-accept-encoding header that this library sends. */
export const acceptEncoding = "gzip,deflate";

/** Parses a grpc-encoding header. Returns undefined for an unsupported encoding. */
export function parseEncoding(text: string | undefined): Encoding | undefined {
  if (text === undefined || text === "" || text === "identity") return "identity";
  return text === "gzip" || text === "deflate" ? text : undefined;
}

/** Returns true if a grpc-accept-encoding header lists the encoding. */
export function acceptsEncoding(text: string | undefined, encoding: Encoding): boolean {
  if (text === undefined) return false;
  return text.split(",").some((name) => name.trim().toLowerCase() === encoding);
}

/** Compresses a message and prepends the 5-byte message prefix. */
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

/**
 * Returns the decompressed message, or the reason why decompression failed. The output never
 * exceeds `limitBytes`.
 */
export function decompressMessage(
  encoding: Encoding,
  source: Buffer,
  start: number,
  end: number,
  limitBytes: number,
): Buffer | Failure {
  if (encoding === "identity") {
    const message = "grpc: compressed flag set with identity or empty encoding";
    return { code: Status.INTERNAL, message };
  }
  if (start === end) return Buffer.alloc(0);
  try {
    // unzipSync detects gzip or deflate from the first bytes.
    return nodeZlib().unzipSync(source.subarray(start, end), {
      maxOutputLength: Math.max(1, Math.min(limitBytes, 0x7fffffff)),
    });
  } catch (error) {
    if ((error as { code?: string }).code === "ERR_BUFFER_TOO_LARGE") {
      const message = `grpc: received message after decompression larger than max ${limitBytes}`;
      const reason = { kind: "decompression-limit", max: limitBytes } as const;
      return { code: Status.RESOURCE_EXHAUSTED, message, reason };
    }
    const message = `grpc: failed to decompress the received message: ${(error as Error).message}`;
    return { code: Status.INTERNAL, message, reason: { kind: "decompression" } };
  }
}
