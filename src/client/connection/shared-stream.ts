// A bidirectional stream that all of a client's watches, or all of its leases, share. It stays open
// while its owner needs it and reconnects with backoff when it breaks. It runs in the root async
// context, because it does not belong to any one caller.

import { anySignal } from "../../base/async/abort.ts";
import { Backoff } from "../../base/async/backoff.ts";
import { inRootContext } from "../../base/async/call-context.ts";
import { Status } from "../../base/status.ts";
import { delay } from "../../io/time/delay.ts";
import type { BidiStream, CallOptions } from "../../rpc/grpc/client-types.ts";
import { PortalError, toPortalError } from "../errors.ts";
import type { Caller } from "./caller.ts";

export interface StreamOwner<Request, Response> {
  /** Maximum backoff between two connection attempts. */
  readonly maxBackoffMs: number;
  /** True if the server may send nothing for a long time, and the owner cannot tell why. */
  readonly isPassive?: boolean;
  isNeeded(): boolean;
  open(options: CallOptions): BidiStream<Request, Response>;
  onOpen(): void;
  onResponse(response: Response): void;
  /**
   * Called when the stream ends. Requests that were sent may have been lost. `failure` is undefined
   * if the stream was closed because it was no longer needed.
   */
  onEnd(failure: unknown): void;
}

export class SharedStream<Request, Response> {
  readonly #caller: Caller;
  readonly #owner: StreamOwner<Request, Response>;
  #stream: BidiStream<Request, Response> | undefined;
  #abort: AbortController | undefined;
  #running: Promise<void> | undefined;

  constructor(caller: Caller, owner: StreamOwner<Request, Response>) {
    this.#caller = caller;
    this.#owner = owner;
  }

  get isOpen(): boolean {
    return this.#stream !== undefined;
  }

  /** Resolves when the reconnect loop has stopped. */
  get ended(): Promise<void> {
    return this.#running ?? Promise.resolve();
  }

  /**
   * Opens or closes the stream as needed. The owner calls it whenever `isNeeded` may have changed.
   */
  update(): void {
    if (!this.#isNeeded) return this.#abort?.abort();
    this.#running ??= inRootContext(() => this.#run()).finally(() => {
      this.#running = undefined;
      // The owner may have needed the stream again while the loop was exiting.
      this.update();
    });
  }

  send(request: Request): void {
    // A write fails only if the stream fails, and the read loop handles that error.
    this.#stream?.write(request).catch(() => {});
  }

  /** Cancels the current stream, so that the loop opens a new one. */
  replace(): void {
    this.#stream?.cancel();
  }

  get #isNeeded(): boolean {
    return !this.#caller.closed && this.#owner.isNeeded();
  }

  async #run(): Promise<void> {
    const { clock, random, transport } = this.#caller;
    const backoff = new Backoff(
      { initialMs: 20, maxMs: this.#owner.maxBackoffMs, jitter: "half" },
      random,
    );
    while (this.#isNeeded) {
      this.#abort = new AbortController();
      const { signal } = this.#abort;
      const failure = await this.#readOne(signal, backoff).catch(toPortalError);
      this.#stream?.cancel();
      this.#stream = undefined;
      this.#caller.closeIfOrphaned?.();
      this.#caller.recordStreamFailure(failure);
      this.#owner.onEnd(signal.aborted ? undefined : failure);
      const wait = anySignal([signal, transport.failover?.nextMove]);
      await delay(clock, backoff.nextDelayMs(), wait.signal);
      wait.dispose();
    }
  }

  async #readOne(signal: AbortSignal, backoff: Backoff): Promise<never> {
    const options = await this.#caller.streamOptions({ signal });
    signal.throwIfAborted();
    const read = () => this.#read(options, backoff);
    const tracking = { isPassive: this.#owner.isPassive ?? false, onLeft: () => "cancel" as const };
    return this.#caller.transport.failover?.track(read, tracking) ?? read();
  }

  async #read(options: CallOptions, backoff: Backoff): Promise<never> {
    this.#stream = this.#owner.open(options);
    this.#owner.onOpen();
    for await (const response of this.#stream) {
      backoff.reset();
      this.#owner.onResponse(response);
    }
    throw new PortalError(Status.UNAVAILABLE, "The server closed the stream");
  }
}
