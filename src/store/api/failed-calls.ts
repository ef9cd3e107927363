// Converts the exceptions of raw handlers into call failures.

import { Status, StatusError } from "../../base/status.ts";
import type { RawUnaryCall, RawUnaryHandler } from "../../rpc/grpc/server-types.ts";
import type { EtcdError } from "../../wire/errors.ts";

/**
 * An authentication or authorization failure. It has its own class so that it is not mistaken for a
 * decoding error.
 */
export class CallerRefusedError extends StatusError {
  constructor(error: EtcdError) {
    super(error.code, error.message);
  }
}

/**
 * Fails a call with a thrown error. Anything other than a `StatusError` is hidden behind "internal
 * error".
 */
export function failWith(call: Pick<RawUnaryCall, "fail">, error: unknown): void {
  if (error instanceof StatusError) call.fail(error.code, error.message);
  else call.fail(Status.INTERNAL, "internal error");
}

/**
 * Wraps a handler so that a thrown `StatusError` fails the call. Use it for deferred handlers,
 * which run outside the server's own try block.
 */
export function failCallOnThrow(handler: RawUnaryHandler): RawUnaryHandler {
  return (call, message, start, end) => {
    try {
      handler(call, message, start, end);
    } catch (error) {
      if (!(error instanceof StatusError)) throw error;
      failWith(call, error);
    }
  };
}

/**
 * Wraps a handler so that a malformed request fails the call with grpc-go's unmarshalling error.
 */
export function failCallOnMalformedRequest(handler: RawUnaryHandler): RawUnaryHandler {
  return (call, message, start, end) => {
    try {
      handler(call, message, start, end);
    } catch (error) {
      if (!(error instanceof StatusError) || error instanceof CallerRefusedError) throw error;
      // A read that runs into damage throws one of these.
      if (error.code === Status.DATA_LOSS || error.code === Status.UNAVAILABLE)
        return failWith(call, error);
      call.fail(Status.INTERNAL, `grpc: error unmarshalling request: ${error.message}`);
    }
  };
}

export function refuse(call: RawUnaryCall, error: EtcdError): void {
  call.fail(error.code, error.message);
}
