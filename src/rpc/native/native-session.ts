// What the protocol asks of whoever serves it: one session for each connection.

import type { PeerCertificate } from "node:tls";
import type { Output } from "../../io/net/output.ts";
import type { NativeCall } from "./native-call.ts";

/** Who is at the other end. */
export interface NativePeer {
  readonly remoteAddress: string;
  readonly secure: boolean;
  readonly certificate: PeerCertificate | undefined;
  /** For frames that answer no request. */
  readonly output: Output;
}

/**
 * Each call is answered once, now or later. A StatusError that is thrown answers it too. What has an id comes as it is read,
 * everything else when its turn has come.
 */
export interface NativeSession {
  /** A Get is answered within the call: nobody else needs to be asked. */
  readonly readsAtOnce: boolean;
  set(call: NativeCall): void;
  get(call: NativeCall): void;
  /** All other types. */
  request(call: NativeCall): void;
  /** What to say beside this message of a failure, as gRPC's trailer `portal-cause` does. */
  causeOf?(message: string): string | undefined;
  /** A call with `isCounted` has its answer. */
  onAnswered(call: NativeCall): void;
  /** The client has taken a write, and has room for more. */
  onDrained(): void;
  /** The connection is gone. Calls that are still under way may be answered; nobody hears it. */
  close(): void;
}

export type OpenSession = (peer: NativePeer) => NativeSession;
