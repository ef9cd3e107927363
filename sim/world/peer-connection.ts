// A simulated TCP connection for the download of a database. It loses nothing, stalls while its link
// is cut, and is reset when either process exits.

import { Status, StatusError } from "../../src/base/status.ts";
import type { DatabaseOffer } from "../../src/store/peer/types.ts";
import type { EventQueue } from "./event-queue.ts";
import type { Network } from "./network.ts";
import type { ProcessLife } from "./process-life.ts";

interface Endpoint {
  readonly name: string;
  readonly life: ProcessLife;
}

interface ConnectionWorld {
  readonly queue: EventQueue;
  readonly network: Pick<Network<string, never>, "isCut" | "delayMs" | "links">;
}

const pollMs = 100;

export class PeerConnection {
  readonly #world: ConnectionWorld;
  readonly #client: Endpoint;
  readonly #server: Endpoint;
  readonly #signal: AbortSignal;
  readonly #closed = new AbortController();
  #rejectPending: (reason: unknown) => void = () => {};

  constructor(world: ConnectionWorld, client: Endpoint, server: Endpoint, signal: AbortSignal) {
    this.#world = world;
    this.#client = { name: client.name, life: client.life };
    this.#server = { name: server.name, life: server.life };
    this.#signal = signal;
    signal.addEventListener("abort", () => this.#rejectPending(signal.reason));
    this.#watch();
  }

  /** `serve` runs in the server's process, and returns undefined to refuse the connection. */
  async download(
    serve: (closed: AbortSignal) => Promise<DatabaseOffer> | undefined,
  ): Promise<DatabaseOffer> {
    const { links } = this.#world.network;
    const ends = [this.#client.name, this.#server.name] as const;
    if (links) await this.#wait(links.handshakeMs(...ends) + links.roundTripMs(...ends) / 2);
    const offer = await this.#call(async () => serve(this.#closed.signal));
    if (links) await this.#wait(links.roundTripMs(...ends) / 2);
    if (offer === undefined) throw this.#resetError();
    return { ...offer, chunks: this.#receive(offer.chunks[Symbol.asyncIterator]()) };
  }

  async *#receive(chunks: AsyncIterator<Uint8Array>): AsyncGenerator<Buffer> {
    this.#closed.signal.addEventListener("abort", () => void chunks.return?.().catch(() => {}));
    for (;;) {
      // After the response has begun, a server can report a failure only by a reset.
      const next = await this.#call(() => chunks.next().catch(() => undefined));
      if (next === undefined) throw this.#resetError();
      if (next.done) return;
      const chunk = Buffer.from(next.value);
      const bytesPerMs = this.#world.network.links?.bytesPerMs(
        this.#server.name,
        this.#client.name,
      );
      if (bytesPerMs) await this.#wait(chunk.length / bytesPerMs);
      yield chunk;
    }
  }

  #wait(delayMs: number): Promise<void> {
    return new Promise((resolve) => this.#send(this.#client, resolve, delayMs));
  }

  #call<Result>(action: () => Promise<Result>): Promise<Result> {
    return new Promise((resolve, reject) => {
      this.#signal.throwIfAborted();
      this.#rejectPending = reject;
      this.#send(this.#server, () => {
        if (this.#closed.signal.aborted) return;
        action().then(
          (result) => this.#send(this.#client, () => resolve(result)),
          (error: unknown) => this.#send(this.#client, () => reject(error)),
        );
      });
    });
  }

  #send(to: Endpoint, action: () => void, delayMs = this.#world.network.delayMs()): void {
    this.#world.queue.schedule(delayMs, () => {
      if (this.#isCut()) this.#send(to, action, pollMs);
      else to.life.deliver(action);
    });
  }

  #watch(): void {
    this.#world.queue.schedule(pollMs, () => {
      if (this.#signal.aborted || this.#client.life.isOver) {
        this.#send(this.#server, () => this.#closed.abort());
        return;
      }
      if (this.#server.life.isOver && !this.#isCut())
        this.#client.life.deliver(() => this.#rejectPending(this.#resetError()));
      this.#watch();
    });
  }

  #isCut(): boolean {
    const { network } = this.#world;
    const [client, server] = [this.#client.name, this.#server.name];
    return network.isCut(client, server) || network.isCut(server, client);
  }

  #resetError(): StatusError {
    return new StatusError(Status.UNAVAILABLE, `${this.#server.name} has reset the connection`);
  }
}
