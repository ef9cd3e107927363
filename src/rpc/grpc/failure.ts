// The failures that the transport detects itself, as opposed to a status from a peer or a handler.
// Their messages are grpc-go's. Where grpc-js words a failure differently, the failure also has a
// reason, from which ../grpc-js/failure-texts.ts builds that library's text.

import { Status, type StatusCode } from "../../base/status.ts";
import { Metadata } from "./metadata.ts";

export interface Failure {
  readonly code: StatusCode;
  readonly message: string;
  readonly reason?: FailureReason | undefined;
}

export type FailureReason =
  | { readonly kind: "deadline" | "closing" | "no-endpoints" | "lookup" | "decompression" }
  | { readonly kind: "unknown-method" | "no-request" | "second-request" }
  | { readonly kind: "connect" | "resolver"; readonly cause: string }
  | { readonly kind: "timeout-header" | "encoding-header"; readonly quotedValue: string }
  | { readonly kind: "send-limit" | "receive-limit"; readonly bytes: number; readonly max: number }
  | { readonly kind: "decompression-limit"; readonly max: number };

export const cancelled: Failure = { code: Status.CANCELLED, message: "context canceled" };

export const deadlineExceeded: Failure = {
  code: Status.DEADLINE_EXCEEDED,
  message: "context deadline exceeded",
  reason: { kind: "deadline" },
};

export const channelClosing: Failure = {
  code: Status.CANCELLED,
  message: "grpc: the client connection is closing",
  reason: { kind: "closing" },
};

export function failureOf(code: StatusCode, message: string, reason?: FailureReason): Failure {
  return { code, message, reason };
}

export function tooLargeToSend(bytes: number, max: number): Failure {
  const message = `trying to send message larger than max (${bytes} vs. ${max})`;
  return failureOf(Status.RESOURCE_EXHAUSTED, message, { kind: "send-limit", bytes, max });
}

export function tooLargeToReceive(bytes: number, max: number): Failure {
  const message = `grpc: received message larger than max (${bytes} vs. ${max})`;
  return failureOf(Status.RESOURCE_EXHAUSTED, message, { kind: "receive-limit", bytes, max });
}

/** The empty trailers of a call that the client failed. They carry the reason through any listeners. */
export class LocalTrailers extends Metadata {
  readonly #reason: FailureReason | undefined;

  constructor(reason?: FailureReason) {
    super();
    this.#reason = reason;
  }

  get reason(): FailureReason | undefined {
    return this.#reason;
  }
}
