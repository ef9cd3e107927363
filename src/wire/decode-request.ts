// Decodes untrusted requests. Whatever the decoder throws is reported as a malformed request.

import { Status, StatusError } from "../base/status.ts";

/** The error for a request that is not valid protobuf. */
export class MalformedRequestError extends StatusError {
  constructor(cause: unknown) {
    super(Status.INTERNAL, `malformed protobuf: ${(cause as Error).message}`, { cause });
  }
}

/**
 * Decodes source[start, end). Throws `MalformedRequestError` if the bytes are not a valid message.
 */
export function decodeRequest<T>(
  codec: { decode(bytes: Uint8Array): T },
  source: Uint8Array,
  start: number,
  end: number,
): T {
  try {
    return codec.decode(source.subarray(start, end));
  } catch (error) {
    throw new MalformedRequestError(error);
  }
}
