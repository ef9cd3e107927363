// Negotiates the protocol of a "tcp" connection, without a timeout or a second connection.
//
// The server sends the `hello` frame of portal-micro/1, which clients of version 0.1 wait for. They
// ignore its call id, so the server sets it to 1 to offer HTTP/2. A newer client accepts the offer
// by sending the HTTP/2 preface.

import type { Connection } from "../../../io/net/network.ts";
import { FrameKind, protocolName } from "./frames.ts";

export type Protocol = "http/2" | "portal-micro/1";

const hello = (offer: number) =>
  Buffer.from([FrameKind.hello, 0, 0, offer, 0, 0, 0, protocolName.length, ...protocolName]);
const withOffer = hello(1);
const withoutOffer = hello(0);
const preface = Buffer.from("PRI ");

/**
 * Runs the server side of the negotiation. `onAgreed` must install the connection's handler, which
 * then receives everything the client has sent. Returns a function that stops waiting and selects
 * portal-micro/1. The same happens if the connection closes.
 */
export function greet(
  connection: Connection,
  onAgreed: (agreedProtocol: Protocol) => void,
): () => void {
  const beginning = new Negotiation(connection, preface.length, (seen) => {
    onAgreed(beginsWith(seen, preface) ? "http/2" : "portal-micro/1");
    return seen;
  });
  beginning.write(withOffer);
  return () => beginning.settle();
}

/**
 * Runs the client side of the negotiation and resolves to the result of `onAgreed`, which must
 * install the connection's handler synchronously.
 */
export function readGreeting<Session>(
  connection: Connection,
  onAgreed: (agreedProtocol: Protocol) => Session | Promise<Session>,
): Promise<Session> {
  return new Promise((resolve, reject) => {
    new Negotiation(connection, withOffer.length, (seen, error) => {
      if (beginsWith(seen, withOffer)) resolve(onAgreed("http/2"));
      else if (beginsWith(seen, withoutOffer)) resolve(onAgreed("portal-micro/1"));
      else {
        const what = seen.length > 0 ? "speaks another protocol" : "closed the connection";
        reject(error ?? new Error(`the server ${what}`));
        connection.destroy();
      }
      return seen.subarray(withOffer.length);
    });
  });
}

/** Receives the first bytes, and returns the ones that belong to the connection's next handler. */
type Decide = (seen: Buffer, error: Error | undefined) => Buffer;

/** Handles a connection until `bytes` bytes have arrived or it closes. */
class Negotiation {
  readonly #connection: Connection;
  readonly #decide: Decide;
  #seen: Buffer = Buffer.alloc(0);
  #state: "writing" | "reading" | "settled" = "reading";
  #isDue = false;

  constructor(connection: Connection, bytes: number, decide: Decide) {
    this.#connection = connection;
    this.#decide = decide;
    connection.handler = {
      onData: (chunk) => {
        this.#seen = Buffer.concat([this.#seen, chunk]);
        if (this.#seen.length >= bytes) this.settle();
      },
      onWritable: () => {
        this.#state = "reading";
        if (this.#isDue) this.settle();
      },
      onEnd: () => connection.destroy(),
      onClose: (error) => {
        if (this.#state === "settled") return;
        this.#handOver(error);
        connection.handler.onClose(error);
      },
    };
  }

  write(bytes: Buffer): void {
    if (!this.#connection.write(bytes)) this.#state = "writing";
  }

  /**
   * Ends the negotiation. The handover waits for a pending write, because a connection allows only
   * one at a time.
   */
  settle(): void {
    this.#isDue = true;
    if (this.#state === "reading") this.#handOver(undefined);
  }

  #handOver(error: Error | undefined): void {
    this.#state = "settled";
    const rest = this.#decide(this.#seen, error);
    if (rest.length > 0) this.#connection.handler.onData(rest);
  }
}

function beginsWith(bytes: Buffer, beginning: Buffer): boolean {
  return bytes.subarray(0, beginning.length).equals(beginning);
}
