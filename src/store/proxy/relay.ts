// Calls that the proxy only passes on, as bytes: one call to the cluster for each, with its status, its end and its
// pace handed on in both directions.

import { Status, type StatusCode, StatusError } from "../../base/status.ts";
import { causeOf, causeTrailer } from "../../rpc/grpc/failure-cause.ts";
import type {
  ClientCallHandle,
  ClientCallListener,
  RawStreamCall,
  RawStreamHandler,
  RawUnaryCall,
  RawUnaryHandler,
} from "../../rpc/grpc/types.ts";
import { passportOf, type UnaryOptions, type Upstream } from "./upstream.ts";

/** What a unary call has in common with the one made for it. `onCancel` of the call is taken. */
export function optionsFor(call: RawUnaryCall, isRead = false): UnaryOptions {
  const abort = new AbortController();
  call.onCancel = () => abort.abort();
  return {
    passport: passportOf(call),
    signal: abort.signal,
    isRead,
    ...(call.deadlineMs === Number.POSITIVE_INFINITY ? {} : { deadlineMs: call.deadlineMs }),
  };
}

/** Ends a call as the one that was made for it did. */
export function failAs(call: RawUnaryCall, error: unknown): void {
  if (!(error instanceof StatusError)) return call.fail(Status.INTERNAL, "internal error");
  const cause = causeOf(error);
  call.fail(
    relayed(error.code),
    error.message,
    cause === undefined ? undefined : { [causeTrailer]: cause },
  );
}

/** Answers a call with what `answer` resolves to, a message's bytes. */
export function answerWith(call: RawUnaryCall, answer: Promise<Uint8Array>): void {
  answer.then(
    (bytes) => call.reply(bytes, 0, bytes.length),
    (error: unknown) => failAs(call, error),
  );
}

export interface RelayOptions {
  readonly isRead?: boolean;
  readonly waitForReady?: boolean;
}

export function unaryRelay(
  upstream: Upstream,
  path: string,
  { isRead = false, waitForReady = false }: RelayOptions = {},
): RawUnaryHandler {
  return (call, message, start, end) => {
    const options = { ...optionsFor(call, isRead), waitForReady };
    answerWith(call, upstream.unary(path, message.subarray(start, end), options));
  };
}

export class StreamRelay implements RawStreamHandler {
  readonly #client: RawStreamCall;
  readonly #server: ClientCallHandle;

  constructor(client: RawStreamCall, upstream: Upstream, path: string) {
    this.#client = client;
    const listener: ClientCallListener = {
      onHeaders() {},
      onMessage: (message, start, end) => {
        if (!client.write(message, start, end)) this.#server.pause();
      },
      onDrain: () => client.resume(),
      onEnd: (code, message) => client.end(relayed(code), message),
    };
    this.#server = upstream.stream(path, listener, passportOf(client));
  }

  onMessage(message: Buffer, start: number, end: number): void {
    // The client's bytes are not overwritten, and are the proxy's to keep.
    if (!this.#server.write(message, start, end)) this.#client.pause();
  }

  onHalfClose(): void {
    this.#server.halfClose();
  }

  onCancel(): void {
    this.#server.cancel();
  }

  onDrain(): void {
    this.#server.resume();
  }
}

/** A client that still listens has not cancelled anything: what lies behind the proxy has changed. */
function relayed(code: StatusCode): StatusCode {
  return code === Status.CANCELLED ? Status.UNAVAILABLE : code;
}
