// Some status messages cannot change, because clients compare them. The cause of such a failure is
// sent in a separate trailer, which other clients ignore.

import { RpcError } from "./rpc-error.ts";

export const causeTrailer = "portal-cause";

/** Returns the cause that the server sent in the error's trailers, if any. */
export function causeOf(error: unknown): string | undefined {
  return error instanceof RpcError ? error.metadata.get(causeTrailer) : undefined;
}
