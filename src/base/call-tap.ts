// The interface through which a server reports the course of one call, whatever its protocol.

import type { StatusCode } from "./status.ts";

/** Observes one call. Its methods run on the hot path, and must not throw. */
export interface CallTap {
  /** A string that is equal for all calls of one caller. */
  readonly callerId: string;
  /** Receives each request message. The bytes of a unary call's request may be retained. */
  onRequest(source: Buffer, start: number, end: number): void;
  /** Receives a unary response that is in one piece, instead of `onAnswer`. It may not be retained. */
  onReply(source: Uint8Array, start: number, end: number): void;
  /** Counts the bytes of all other responses. */
  onSent(bytes: number): void;
  /** Receives the status with which the handler has answered. */
  onAnswer(code: StatusCode, message: string): void;
  /**
   * Called if the client, a deadline or a guard ends the call. A write can still be applied, so
   * `onReply` or `onAnswer` may follow.
   */
  onCancel(code: StatusCode, message: string): void;
}
