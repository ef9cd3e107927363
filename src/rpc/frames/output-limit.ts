// The limit on a connection's pending output. A small request can have a large reply, and a server
// may read thousands of requests before it answers the first. Replies therefore wait until the
// client has read the earlier ones.

import type { Output } from "../../io/net/output.ts";

/**
 * Once this much output is pending, the server stops reading from the client and defers large
 * replies.
 */
export const maxOutputBytes = 1024 * 1024;

/**
 * Returns whether the output is below the limit. If it is not, the caller must wait for it to
 * drain.
 */
export function hasCapacity(output: Output): boolean {
  if (output.pendingBytes < maxOutputBytes) return true;
  // The socket may accept the buffered bytes immediately. If it does not, a write is now in flight,
  // and its completion triggers `onWritable`.
  output.flush();
  return output.pendingBytes < maxOutputBytes;
}
