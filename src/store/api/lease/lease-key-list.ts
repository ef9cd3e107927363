// Encodes the keys of a LeaseTimeToLiveResponse. A lease can have millions of keys, so they are
// encoded in chunks outside the V8 heap, and other calls are served between the chunks.

import { writeLatin1 } from "../../../base/bytes.ts";
import { writeVarint } from "../../../base/encoding/varint.ts";
import { Status, StatusError } from "../../../base/status.ts";
import { bytesFieldSize } from "../../../wire/reply-writer.ts";
import { maxReplyBytes } from "../../member/apply/packed-key-values.ts";

const keysTag = 0x2a;
const keysPerChunk = 512;
const bytesPerChunk = 256 * 1024;

/**
 * Returns the repeated field `keys` in chunks, to be appended to the rest of the response. Rejects
 * with RESOURCE_EXHAUSTED if the response would be too long for gRPC.
 */
export async function encodeLeaseKeys(keys: Iterable<string>): Promise<Buffer[]> {
  const chunks: Buffer[] = [];
  let pending: string[] = [];
  let [pendingBytes, totalBytes] = [0, 0];
  for (const key of keys) {
    pendingBytes += bytesFieldSize(key.length);
    if (totalBytes + pendingBytes > maxReplyBytes) {
      throw new StatusError(
        Status.RESOURCE_EXHAUSTED,
        "portal: the keys of this lease take over 2 GiB; ask for its time to live without the keys",
      );
    }
    if (pending.push(key) < keysPerChunk && pendingBytes < bytesPerChunk) continue;
    chunks.push(encodeChunk(pending, pendingBytes));
    totalBytes += pendingBytes;
    [pending, pendingBytes] = [[], 0];
    await new Promise((resolve) => setImmediate(resolve));
  }
  chunks.push(encodeChunk(pending, pendingBytes));
  return chunks;
}

function encodeChunk(keys: readonly string[], bytes: number): Buffer {
  const chunk = Buffer.allocUnsafe(bytes);
  let at = 0;
  for (const key of keys) {
    chunk[at] = keysTag;
    at = writeLatin1(chunk, writeVarint(chunk, at + 1, key.length), key);
  }
  return chunk;
}
