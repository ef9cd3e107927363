// An HTTPS client for one server. It sends nothing on a connection before the pin has matched.

import type { IncomingMessage } from "node:http";
import { Agent, request } from "node:https";
import type { Duplex } from "node:stream";
import type { TLSSocket } from "node:tls";
import type { HostPort } from "../base/text/address.ts";
import { connectPinned } from "../io/net/pinned-tls.ts";

export class PinnedHttps {
  readonly #agent = new Agent({ keepAlive: true });
  /** A server closes the connection after it has refused an upgrade, so these are never reused. */
  readonly #upgradeAgent = new Agent({ keepAlive: false });
  /** A connection attempt to a dead server must not keep the process alive. */
  readonly #closing = new AbortController();

  constructor(server: HostPort, pin: string) {
    const createConnection = (_: unknown, done: (error: unknown, socket?: TLSSocket) => void) =>
      void connectPinned(server, pin, this.#closing.signal).then(
        (socket) => done(null, socket),
        done,
      );
    for (const agent of [this.#agent, this.#upgradeAgent])
      Object.assign(agent, { createConnection });
  }

  /** Resolves once the headers have arrived. `signal` also cancels the rest of the response. */
  post(path: string, headers: Record<string, string>, body: Buffer, signal: AbortSignal) {
    return new Promise<IncomingMessage>((resolve, reject) => {
      const options = { agent: this.#agent, method: "POST", path, headers, signal };
      request(options, resolve).on("error", reject).end(body);
    });
  }

  /** Resolves to the connection if the server switches protocols, and otherwise to its response. */
  upgrade(path: string, headers: Record<string, string>, signal: AbortSignal) {
    return new Promise<{ socket: Duplex } | { response: IncomingMessage }>((resolve, reject) => {
      const options = {
        agent: this.#upgradeAgent,
        path,
        headers: { ...headers, connection: "upgrade" },
      };
      request({ ...options, signal }, (response) => resolve({ response }))
        .on("upgrade", (_, socket, head) => {
          socket.on("error", () => {}).unshift(head);
          resolve({ socket });
        })
        .on("error", reject)
        .end();
    });
  }

  close(): void {
    this.#closing.abort();
    this.#agent.destroy();
    this.#upgradeAgent.destroy();
  }
}
