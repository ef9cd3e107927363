// A Network whose listeners run on I/O threads (--io-threads). The threads make the system calls and
// do the TLS work, and the main thread exchanges plaintext with them in batches. That lowers the
// main thread's CPU time and raises the total, so it helps only on a machine with idle cores.
//
// Node cannot move a socket between threads, so all connections of a listener share one thread, and
// listeners are assigned to the threads in turn. Outgoing connections stay on the main thread.

import type { DetailedPeerCertificate } from "node:tls";
import { Worker } from "node:worker_threads";
import { installation } from "../../installation.ts";
import { readEnvironment } from "../../platform/environment.ts";
import {
  type Connection,
  type Network,
  type NetworkListener,
  type NetworkListenOptions,
  systemNetwork,
} from "../network.ts";
import type { TlsRules } from "../tls-accept.ts";
import { type ConnectionFacts, LinkedConnection } from "./linked-connection.ts";
import type { BoundAddress, IoEvent, IoRequest, NumberedRequest } from "./messages.ts";
import { ThreadLink } from "./thread-link.ts";

export class ThreadedNetwork implements Network {
  readonly connect = systemNetwork.connect;
  readonly #maxThreads: number;
  readonly #threads: IoThread[] = [];
  #listeners = 0;

  constructor(maxThreads: number) {
    this.#maxThreads = maxThreads;
  }

  /**
   * A secure context that `tlsRules.onHandshake` sets applies from the next handshake, because the
   * I/O thread does not wait for it.
   */
  listen(
    options: NetworkListenOptions,
    onConnection: (connection: Connection) => void,
  ): Promise<NetworkListener> {
    const listener = this.#listeners++;
    const at = listener % this.#maxThreads;
    this.#threads[at] ??= new IoThread();
    return this.#threads[at].listen(listener, options, onConnection);
  }

  /** Stops the threads after they have handled everything written so far. */
  async close(): Promise<void> {
    await Promise.all(this.#threads.splice(0).map((thread) => thread.close()));
  }
}

interface ListenerHooks extends TlsRules {
  onConnection(connection: Connection): void;
}

/** The main thread's handle to one I/O thread. */
class IoThread {
  readonly #worker: Worker;
  readonly #link: ThreadLink<NumberedRequest, IoEvent>;
  readonly #hooks = new Map<number, ListenerHooks>();
  readonly #waiting = new Map<number, (reply: Omit<IoEvent & { kind: "reply" }, "kind">) => void>();
  #requests = 0;
  #hasAnswered = false;
  #startFailure: Error | undefined;

  constructor() {
    // Do not inherit the embedding program's Node options, or its loaders would start again.
    this.#worker = new Worker(installation.threadEntry("io/net/threads/io-thread"), {
      execArgv: [],
      env: { ...readEnvironment(), NODE_OPTIONS: "" },
      resourceLimits: { maxYoungGenerationSizeMb: 8 },
    });
    this.#worker.on("error", (error) => this.#onError(error));
    this.#link = new ThreadLink({
      port: this.#worker,
      defer: process.nextTick,
      onMessage: (event) => this.#onEvent(event),
    });
  }

  async listen(
    listener: number,
    {
      host,
      port,
      path,
      backlog,
      isOpenToAll,
      tls,
      alsoPlain,
      keepAliveMs,
      tlsRules,
    }: NetworkListenOptions,
    onConnection: (connection: Connection) => void,
  ): Promise<NetworkListener> {
    // Callers pass objects with further properties, and functions cannot be sent to a thread.
    const options = { host, port, path, backlog, isOpenToAll, tls, alsoPlain, keepAliveMs };
    this.#hooks.set(listener, { ...tlsRules, onConnection });
    const bound = await this.#request({ kind: "listen", listener, options } as IoRequest);
    return {
      ...(bound as BoundAddress),
      setSecureContext: (context) =>
        void this.#request({ kind: "setSecureContext", listener, options: context }),
      close: async () => {
        if (this.#hooks.delete(listener)) await this.#request({ kind: "closeListener", listener });
      },
    };
  }

  async close(): Promise<void> {
    if (this.#startFailure === undefined) await this.#request({ kind: "sync" });
    await this.#worker.terminate();
  }

  #request(request: IoRequest): Promise<BoundAddress | undefined> {
    return new Promise((resolve, reject) => {
      if (this.#startFailure !== undefined) throw this.#startFailure;
      const number = this.#requests++;
      this.#link.send({ number, request });
      this.#waiting.set(number, ({ bound, failure }) => {
        this.#waiting.delete(number);
        if (failure === undefined) resolve(bound);
        else reject(Object.assign(new Error(), failure));
      });
    });
  }

  /** A thread that fails later is a bug, and is as fatal as an exception on the main thread. */
  #onError(error: Error): void {
    if (this.#hasAnswered) throw error;
    const message = `Cannot start an I/O thread: ${error.message}. Set --io-threads to 0.`;
    this.#startFailure = new Error(message);
    for (const [number, settle] of this.#waiting) settle({ number, failure: { message } });
  }

  #onEvent(event: IoEvent): void {
    this.#hasAnswered = true;
    if (event.kind === "reply") return this.#waiting.get(event.number)?.(event);
    const hooks = this.#hooks.get(event.listener);
    if (event.kind === "handshake") hooks?.onHandshake?.();
    else if (event.kind === "rejected") hooks?.onRejected?.(event.rejected);
    else this.#accept(event.facts, hooks);
  }

  #accept(facts: ConnectionFacts, hooks: ListenerHooks | undefined): void {
    const { certificate, remoteAddress, secure } = facts;
    const connection = new LinkedConnection("main", facts, this.#link);
    if (hooks === undefined) return connection.destroy();
    restoreBuffers(certificate);
    const reason = secure ? hooks.refuses?.(certificate) : undefined;
    if (reason === undefined) return hooks.onConnection(connection);
    hooks.onRejected?.({ remoteAddress, serverName: "", certificate, reason, isSilent: false });
    connection.destroy();
  }
}

/** Restores the Buffers of a certificate chain, which arrive from a thread as plain byte arrays. */
function restoreBuffers(leaf: DetailedPeerCertificate | undefined): void {
  // A self-signed certificate is its own issuer, and ends the loop when it is reached again.
  for (let at = leaf; at !== undefined && !Buffer.isBuffer(at.raw); at = at.issuerCertificate) {
    at.raw = Buffer.from(at.raw);
    if (at.pubkey !== undefined) at.pubkey = Buffer.from(at.pubkey);
  }
}
