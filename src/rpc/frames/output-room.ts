// A request of a few bytes may have a long answer, and thousands of them may be read before the first is answered. So
// answers wait where the client has not read the ones before.

import type { Output } from "../../io/net/output.ts";

/** With this much waiting for the client nothing more is read from it, and nothing long is answered. */
export const maxOutputBytes = 1024 * 1024;

/** False: there will be once the output has drained. */
export function hasRoom(output: Output): boolean {
  if (output.pendingBytes < maxOutputBytes) return true;
  // What was only gathered may be taken at once; else a write is under way now, whose end is told.
  output.flush();
  return output.pendingBytes < maxOutputBytes;
}
