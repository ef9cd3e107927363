// The interface that a server of the native protocol implements. It opens one session for each
// connection.

import type { PeerCertificate } from "node:tls";
import type { Output } from "../../io/net/output.ts";
import type { NativeCall } from "./native-call.ts";

/** The client at the other end of a connection. */
export interface NativePeer {
  readonly remoteAddress: string;
  readonly secure: boolean;
  readonly certificate: PeerCertificate | undefined;
  /** The connection's output, for frames that are not replies, such as watch events. */
  readonly output: Output;
}

/**
 * Serves the calls of one connection. Each call must be answered once, immediately or later.
 * Throwing a `StatusError` also answers it. Calls with an id are dispatched as soon as they are
 * read, and the others in the order that `OrderedCalls` enforces.
 */
export interface NativeSession {
  /** True if `get` answers synchronously, without contacting other members. */
  readonly readsLocally: boolean;
  set(call: NativeCall): void;
  get(call: NativeCall): void;
  /** Serves all request types other than Set and Get. */
  request(call: NativeCall): void;
  /** Returns additional detail for an error message, like the `portal-cause` trailer in gRPC. */
  causeOf?(message: string): string | undefined;
  /** Called when a call with `isCounted` set has been answered. */
  onAnswered(call: NativeCall): void;
  /** Called when a socket write has completed and the output can accept more. */
  onDrained(): void;
  /**
   * Called when the connection has closed. In-flight calls may still be answered, but their replies
   * are discarded.
   */
  close(): void;
}

export type OpenSession = (peer: NativePeer) => NativeSession;
