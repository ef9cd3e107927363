// Relays calls to the cluster without decoding them. Each client call becomes one upstream call.
// The status, cancellation and backpressure are propagated between the two.

import { Status, type StatusCode, StatusError } from "../../base/status.ts";
import type { ClientCallHandle, ClientCallListener } from "../../rpc/grpc/client-types.ts";
import { causeOf, causeTrailer } from "../../rpc/grpc/rpc-error.ts";
import type {
  RawStreamCall,
  RawStreamHandler,
  RawUnaryCall,
  RawUnaryHandler,
} from "../../rpc/grpc/server-types.ts";
import { isRepeated } from "../../wire/repeated-calls.ts";
import { forwardedMetadataOf, type UnaryOptions, type Upstream } from "./upstream.ts";

/**
 * Returns the options for the upstream call, with the client's credentials, deadline and
 * cancellation. It overwrites `call.onCancel`.
 */
export function optionsFor(call: RawUnaryCall, isRead = false): UnaryOptions {
  const abort = new AbortController();
  call.onCancel = () => abort.abort();
  return {
    forwarded: forwardedMetadataOf(call),
    signal: abort.signal,
    isRead,
    ...(call.deadlineMs === Number.POSITIVE_INFINITY ? {} : { deadlineMs: call.deadlineMs }),
  };
}

/** Fails a client's call with the error of its upstream call. */
export function failAs(call: RawUnaryCall, error: unknown): void {
  if (!(error instanceof StatusError)) return call.fail(Status.INTERNAL, "internal error");
  const cause = causeOf(error);
  call.fail(
    relayed(error.code),
    error.message,
    cause === undefined ? undefined : { [causeTrailer]: cause },
  );
}

/**
 * Answers a call with the encoded message that `answer` resolves to, or fails it if `answer`
 * rejects.
 */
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
    this.#server = upstream.stream(path, listener, forwardedMetadataOf(client), isRepeated(client));
  }

  onMessage(message: Buffer, start: number, end: number): void {
    // No copy is needed, because the server never reuses the buffer of a received message.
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

/**
 * Maps CANCELLED to UNAVAILABLE. If the client is still there, it did not cancel, so the
 * cancellation happened upstream.
 */
function relayed(code: StatusCode): StatusCode {
  return code === Status.CANCELLED ? Status.UNAVAILABLE : code;
}
