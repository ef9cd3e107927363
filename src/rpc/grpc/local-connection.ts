// The interface between a client and a gRPC server in the same process.
//
// The two ends may belong to different copies and versions of this package (see
// store/server/shared-server.ts). Only strings, numbers and bytes cross the interface, and its types
// may gain optional members but must not otherwise change.

import type { StatusCode } from "../../base/status.ts";
import type { HeaderList } from "../http2/types.ts";

/** Its methods and those of its streams run the server's code, so a listener must not call them. */
export interface LocalConnection {
  /** The client must not have more streams open than this. */
  readonly maxStreams: number;
  /** See `Http2Options.announce`. */
  readonly announcement?: Uint8Array;
  /**
   * Starts a call, and passes it `onlyRequest` as its whole input if that is given. The call may end
   * before this returns. A server that takes no calls at present returns the reason instead.
   */
  open(
    headers: HeaderList,
    listener: LocalCallListener,
    onlyRequest?: Uint8Array,
  ): LocalStream | string;
  /** Makes the cancellations that follow count as a lost connection. */
  close(): void;
}

export interface LocalStream {
  /** The client sets this to apply backpressure. Setting it back to 0 lets the server write again. */
  bufferedBytes: number;
  /** True while the server has requests unread. The client should then wait for `whenConsumed`. */
  readonly isPaused: boolean;
  whenConsumed: (() => void) | undefined;
  /** Copies one request message. If `last` is true, also half-closes the call. */
  write(message: Uint8Array, last: boolean): void;
  halfClose(): void;
  /** Cancels the call. The listener receives no further callbacks. */
  cancel(reason: string): void;
}

/**
 * Receives a call's output synchronously as the service writes it. `onEnd` is called once, after
 * everything else.
 */
export interface LocalCallListener {
  /** Receives the response headers before the first message. */
  onHeaders?(headers: HeaderList): void;
  /**
   * Receives a message. The bytes in source[start, end) are valid only until this method returns.
   */
  onMessage(source: Buffer, start: number, end: number): void;
  /**
   * If defined, receives output that the service has already framed, without reassembly. The
   * listener may keep these bytes.
   */
  onFrames?(source: Uint8Array, start: number, end: number): void;
  onEnd(code: StatusCode, message: string, cause?: string, receipt?: string): void;
}
