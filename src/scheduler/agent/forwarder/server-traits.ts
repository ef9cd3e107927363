// Judges from an instance's responses whether a slow chunked request must wait for its length.
//
// A WSGI app such as Django reads a chunked body as empty and reports no error, while an app that
// responds as it reads must not wait for the body's end. Nothing in a request distinguishes the two.
// A server that closes every connection usually handles one request at a time, so it is unfit for
// streams anyway. Python's WSGIServer, which `runserver` uses, decodes no chunks at all.
//
// Invariant: these traits only ever prolong a wait. A body that arrives quickly gets its length
// whatever the server is.

import type { Connection } from "../../../io/net/network.ts";
import type { Clock } from "../../../io/time/clock.ts";
import { type Head, headerOf, isPersistent, MessageReader } from "./message-reader.ts";

const askTimeoutMs = 5_000;

export class ServerTraits {
  /** The Server header of the first response. */
  #name: string | undefined;
  /** Whether any response has left its connection open. */
  #keepsAlive: boolean | undefined;

  get isKnown(): boolean {
    return this.#name !== undefined;
  }

  get needsLength(): boolean {
    return this.#keepsAlive === false || this.#name?.startsWith("WSGIServer/") === true;
  }

  /**
   * Records a response to a request that allowed keep-alive. Many servers close the connection after
   * an unusual exchange. That counts only for Gunicorn, where the kind of worker decides it.
   */
  note(response: Head, keepsAlive: boolean, isUnusual: boolean): void {
    this.#name ??= headerOf(response, "server");
    if (keepsAlive || !isUnusual || this.#name.startsWith("gunicorn"))
      this.#keepsAlive ||= keepsAlive;
  }

  /** Sends `HEAD /` and records the response, if one comes in time. The caller closes the connection. */
  ask(connection: Connection, host: string, clock: Clock): Promise<void> {
    return new Promise((resolve) => {
      const timer = clock.setTimer(askTimeoutMs, resolve);
      const finish = () => {
        timer.cancel();
        resolve();
      };
      const reader = new MessageReader("response", { isLenient: true });
      const onData = (chunk: Buffer) => {
        const part = reader.read(chunk, 0);
        if (typeof part === "object" && "fields" in part && part.status >= 200)
          this.note(part, isPersistent(part), true);
        if (part !== undefined) finish();
      };
      connection.handler = { onData, onWritable: () => {}, onEnd: finish, onClose: finish };
      connection.write(Buffer.from(`HEAD / HTTP/1.1\r\nHost: ${host}\r\n\r\n`, "latin1"));
    });
  }
}
