// The control messages between the main thread and an I/O thread.

import type { SecureContextOptions } from "node:tls";
import type { NetworkListenOptions } from "../network.ts";
import type { RejectedConnection } from "../tls-accept.ts";
import type { ConnectionFacts } from "./linked-connection.ts";

/** A request from the main thread. The I/O thread answers each with a `reply` that has its number. */
export type IoRequest =
  | {
      readonly kind: "listen";
      readonly listener: number;
      readonly options: Omit<NetworkListenOptions, "tlsRules">;
    }
  | {
      readonly kind: "setSecureContext";
      readonly listener: number;
      readonly options: SecureContextOptions;
    }
  | { readonly kind: "closeListener"; readonly listener: number }
  | { readonly kind: "sync" };

export interface NumberedRequest {
  readonly number: number;
  readonly request: IoRequest;
}

export interface BoundAddress {
  readonly address: string;
  readonly port: number;
}

export type IoEvent =
  | {
      readonly kind: "reply";
      readonly number: number;
      readonly bound?: BoundAddress | undefined;
      /** The error's message and its own properties, such as `code`. */
      readonly failure?: object;
    }
  | { readonly kind: "handshake"; readonly listener: number }
  | { readonly kind: "accepted"; readonly listener: number; readonly facts: ConnectionFacts }
  | { readonly kind: "rejected"; readonly listener: number; readonly rejected: RejectedConnection };
