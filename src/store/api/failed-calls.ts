// How what a handler of raw calls throws becomes the failure of its call.

import { Status, StatusError } from "../../base/status.ts";
import type { RawUnaryCall, RawUnaryHandler } from "../../rpc/grpc/types.ts";
import { CallerRefusedError } from "./auth/callers.ts";

/** Ends a call with an error that was thrown; what is no StatusError is kept from the client. */
export function failWith(call: Pick<RawUnaryCall, "fail">, error: unknown): void {
  if (error instanceof StatusError) call.fail(error.code, error.message);
  else call.fail(Status.INTERNAL, "internal error");
}

/** For handlers that are called later, when no one is there to catch what they throw. */
export function failing(handler: RawUnaryHandler): RawUnaryHandler {
  return (call, message, start, end) => {
    try {
      handler(call, message, start, end);
    } catch (error) {
      if (!(error instanceof StatusError)) throw error;
      failWith(call, error);
    }
  };
}

/** A request that can not be read is the caller's error, said as grpc-go says it. */
export function guarded(handler: RawUnaryHandler): RawUnaryHandler {
  return (call, message, start, end) => {
    try {
      handler(call, message, start, end);
    } catch (error) {
      if (!(error instanceof StatusError) || error instanceof CallerRefusedError) throw error;
      call.fail(Status.INTERNAL, `grpc: error unmarshalling request: ${error.message}`);
    }
  };
}
