// How the two ends of "tcp" agree on what they speak, without a timer and on one connection. The server greets with the
// `hello` of portal-micro/1, for which callers of version 0.1 wait. The number of a call in that frame means nothing to
// them: 1 there offers HTTP/2, and a caller takes the offer by beginning with HTTP/2's preface.

import type { Connection } from "../../../io/net/network.ts";
import { FrameKind, protocolName } from "./frames.ts";

export type Spoken = "http/2" | "portal-micro/1";

const hello = (offer: number) =>
  Buffer.from([FrameKind.hello, 0, 0, offer, 0, 0, 0, protocolName.length, ...protocolName]);
const withOffer = hello(1);
const withoutOffer = hello(0);
const preface = Buffer.from("PRI ");

/**
 * The server's part. `onAgreed` gives the connection its handler, who then gets all that the caller has sent. Returns
 * what settles for portal-micro/1 without waiting any longer, as happens when the connection ends.
 */
export function greet(connection: Connection, onAgreed: (spoken: Spoken) => void): () => void {
  const beginning = new Beginning(connection, preface.length, (seen) => {
    onAgreed(beginsWith(seen, preface) ? "http/2" : "portal-micro/1");
    return seen;
  });
  beginning.write(withOffer);
  return () => beginning.settle();
}

/** The caller's part. Resolves to what `onAgreed` makes, who gives the connection its handler at once. */
export function hearGreeting<Session>(
  connection: Connection,
  onAgreed: (spoken: Spoken) => Session | Promise<Session>,
): Promise<Session> {
  return new Promise((resolve, reject) => {
    new Beginning(connection, withOffer.length, (seen, error) => {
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

/** Gets the first bytes, and returns those of them that are for the connection's next handler. */
type Decide = (seen: Buffer, error: Error | undefined) => Buffer;

/** Handles a connection until `bytes` have come, or no more will. */
class Beginning {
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

  /** Not before the write is done: a connection takes one at a time. */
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
