// Repeats the requests of a NativeClient that a member has refused because it is out of service. Such
// a request was not executed, so even a write can be sent again, to the same member or another.
//
// Invariant: a repeated write keeps its place among the client's writes. It waits until no write is
// in flight, and new writes queue behind it. A later write may already have been on its way when the
// refusal arrived. If the member has accepted that one, the refused write fails instead.
//
// Reads and renewals wait for no other request. Every wait ends at the request's time limit.

import { Backoff } from "../../base/async/backoff.ts";
import { inRootContext } from "../../base/async/call-context.ts";
import { StatusError } from "../../base/status.ts";
import { systemClock, type Timer } from "../../io/time/clock.ts";
import { delay } from "../../io/time/delay.ts";
import { outOfService } from "../../wire/errors.ts";
import type { DeepPartial } from "../../wire/generated/portal.ts";
import { type Attempt, type ClientConnection, requestTimeoutMs } from "./client-connection.ts";
import { type Exchange, isRepeatable } from "./exchanges.ts";

export interface RefusedRequestsDependencies {
  /** Makes a request's first attempt, and connects first if necessary. */
  readonly send: ClientConnection["send"];
  connect(): Promise<ClientConnection>;
}

interface Call extends Attempt {
  readonly exchange: Exchange<unknown, unknown>;
  readonly position: number;
  readonly isWrite: boolean;
  readonly startedMs: number;
  resolve(reply: unknown): void;
  reject(error: unknown): void;
}

const backoffRule = { initialMs: 25, maxMs: 200, jitter: "half" } as const;

export class RefusedRequests {
  readonly #timeoutMs: number;
  /** A member may never return to service, so repetition ends even without a time limit. */
  readonly #repeatMs: number;
  readonly #dependencies: RefusedRequestsDependencies;
  /** The calls that wait to be sent, each with the timer of its time limit. */
  readonly #held = new Map<Call, Timer>();
  /** The unfinished writes that have been refused, whether they are held or in flight again. */
  readonly #refusedWrites = new Set<Call>();
  readonly #closing = new AbortController();
  readonly #backoff = new Backoff(backoffRule);
  #lastRefusal: unknown;
  #calls = 0;
  #writesInFlight = 0;
  /** The position of the latest write that may have been executed. */
  #lastExecuted = 0;
  #isRepeating = false;

  constructor(timeoutMs: number, dependencies: RefusedRequestsDependencies) {
    this.#timeoutMs = timeoutMs;
    this.#repeatMs = Number.isFinite(timeoutMs) ? timeoutMs : requestTimeoutMs;
    this.#dependencies = dependencies;
  }

  send<Request, Reply>(
    exchange: Exchange<Request, Reply>,
    request: DeepPartial<Request>,
  ): Promise<Reply> {
    return new Promise((resolve, reject) => {
      const call: Call = {
        exchange: exchange as Call["exchange"],
        position: ++this.#calls,
        isWrite: !isRepeatable(exchange),
        startedMs: systemClock.now(),
        timeoutMs: this.#timeoutMs,
        encoded: undefined,
        resolve,
        reject,
      };
      if (!call.isWrite || this.#held.size + this.#refusedWrites.size === 0)
        return this.#track(call, this.#dependencies.send(exchange, request, call));
      call.encoded = exchange.requests.encode(exchange.requests.fromPartial(request)).finish();
      this.#hold(call);
    });
  }

  /** Repeats an operation that needs no order, such as creating a watch, while it is refused. */
  async repeat<Result>(
    run: () => Promise<Result>,
    signal: AbortSignal = this.#closing.signal,
  ): Promise<Result> {
    const endMs = systemClock.now() + this.#repeatMs;
    const backoff = new Backoff(backoffRule);
    for (;;) {
      try {
        return await run();
      } catch (error) {
        if (!isRefusal(error)) throw error;
        await delay(systemClock, backoff.nextDelayMs(), signal);
        if (signal.aborted || systemClock.now() >= endMs) throw error;
      }
    }
  }

  /** Fails the held requests, and repeats no further ones. */
  close(): void {
    this.#closing.abort();
    for (const call of this.#held.keys()) this.#giveUp(call);
  }

  #track(call: Call, reply: Promise<unknown>): void {
    if (call.isWrite) this.#writesInFlight++;
    reply.then(
      (value) => {
        this.#land(call, true);
        call.resolve(value);
      },
      (error: unknown) => {
        this.#land(call, error instanceof StatusError && !error.notExecuted);
        if (!isRefusal(error)) return call.reject(error);
        this.#lastRefusal = error;
        if (call.isWrite) this.#refusedWrites.add(call);
        this.#hold(call);
      },
    );
  }

  #land(call: Call, mayBeExecuted: boolean): void {
    if (!call.isWrite) return;
    this.#writesInFlight--;
    if (this.#refusedWrites.size > 0) this.#refusedWrites.delete(call);
    if (!mayBeExecuted) return;
    this.#lastExecuted = Math.max(this.#lastExecuted, call.position);
    this.#backoff.reset();
  }

  #hold(call: Call): void {
    const leftMs = call.startedMs + this.#repeatMs - systemClock.now();
    if (leftMs <= 0 || this.#closing.signal.aborted) return this.#giveUp(call);
    const limit = systemClock.setTimer(leftMs, () => this.#giveUp(call));
    this.#held.set(call, limit);
    if (!this.#isRepeating) void inRootContext(() => this.#repeatHeld());
  }

  async #repeatHeld(): Promise<void> {
    this.#isRepeating = true;
    while (this.#held.size > 0) {
      await delay(systemClock, this.#backoff.nextDelayMs(), this.#closing.signal);
      const connection = await this.#dependencies.connect().catch(() => undefined);
      if (connection?.isUsable) this.#sendHeld(connection);
    }
    this.#isRepeating = false;
  }

  #sendHeld(connection: ClientConnection): void {
    const mayWrite = this.#refusedWrites.size === 0 || this.#writesInFlight === 0;
    const ready = [...this.#held.keys()].filter(({ isWrite }) => mayWrite || !isWrite);
    for (const call of ready.sort((one, other) => one.position - other.position)) {
      call.timeoutMs = Math.floor(call.startedMs + this.#timeoutMs - systemClock.now());
      if (call.timeoutMs <= 0 || (call.isWrite && call.position < this.#lastExecuted)) {
        this.#giveUp(call);
        continue;
      }
      this.#release(call);
      const request = call.exchange.requests.decode(call.encoded as Uint8Array);
      this.#track(call, connection.send(call.exchange, request as DeepPartial<unknown>, call));
    }
  }

  #giveUp(call: Call): void {
    this.#release(call);
    this.#refusedWrites.delete(call);
    call.reject(this.#lastRefusal);
  }

  #release(call: Call): void {
    this.#held.get(call)?.cancel();
    this.#held.delete(call);
  }
}

export function isRefusal(error: unknown): boolean {
  return (
    error instanceof StatusError &&
    error.notExecuted &&
    error.message.startsWith(outOfService.message)
  );
}
