// Writes to a socket without Node's stream layers. For a short message, those layers cost more CPU
// time than the system call, above all in a quiet process whose code is neither optimized nor in
// the CPU's caches.

import { writeSync } from "node:fs";
import type { Socket } from "node:net";

/** The undocumented fields that identify a plain socket's descriptor. */
interface SocketInternals {
  readonly encrypted?: boolean;
  readonly _handle?: { readonly fd?: number } | null;
}

/**
 * Passes as many bytes to the operating system as it accepts without blocking, and returns their
 * number. The caller must pass the rest to `socket.write`, which also reports any error.
 *
 * Returns 0 if the socket uses TLS, has earlier writes queued, or has no descriptor, as on Windows.
 * The bytes do not count in `socket.bytesWritten` and do not restart the socket's idle timeout.
 */
export function writeNow(socket: Socket, bytes: Uint8Array): number {
  const { encrypted, _handle: handle } = socket as SocketInternals;
  if (encrypted || socket.writableLength > 0 || socket.connecting) return 0;
  const descriptor = handle?.fd ?? -1;
  if (descriptor < 0) return 0;
  try {
    return writeSync(descriptor, bytes, 0, bytes.length);
  } catch {
    return 0;
  }
}
