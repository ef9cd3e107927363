// One connection for all calls to an address: made when a call needs it, and again after it was lost. Calls that come
// while it is being made wait for it together; when it can not be made, all of them fail as not executed.

import { inRootContext } from "../../../base/async/call-context.ts";
import { errorText } from "../../../base/error-text.ts";
import { Status, StatusError } from "../../../base/status.ts";
import type { Connection as ByteConnection } from "../../../io/net/network.ts";
import type { Clock } from "../../../io/time/clock.ts";
import { DeadlineWheel } from "../../../rpc/grpc/deadline-wheel.ts";
import type {
  CallHead,
  CallOptions,
  Connection,
  DialOptions,
  Reply,
  Socket,
} from "../transport.ts";
import { notExecutedError } from "./call-error.ts";
import { checkHead, connectTimeoutMsDefault, messageBytesMaxDefault } from "./call-head.ts";
import { type CallTime, type OutgoingCall, StreamCall, UnaryCall } from "./outgoing-call.ts";

/** One connection that works. */
export interface Session {
  /** False once it was lost or the other end wants no more calls; never true again. */
  readonly isUsable: boolean;
  /** Carries the call, or fails it. */
  begin(call: OutgoingCall): void;
  /** Calls under way get `graceMs`, then fail with CANCELLED. */
  close(graceMs: number): Promise<void>;
  /** Settles when nothing is left of it; never rejects. */
  readonly whenClosed: Promise<void>;
}

export interface SessionSettings {
  readonly address: string;
  readonly messageBytesMax: number;
  readonly clock: Clock;
}

export interface SharedConnectionDependencies {
  readonly clock: Clock;
  /** Rejects when there is no connection to be had, or the signal aborts first. */
  connect(signal: AbortSignal): Promise<ByteConnection>;
  /** Resolves when the server has said that it takes calls; rejects when the connection ends before. */
  start(connection: ByteConnection, settings: SessionSettings): Promise<Session>;
}

/** Calls that may wait for a connection. */
const maxWaiting = 10_000;

export class SharedConnection implements Connection {
  readonly #address: string;
  readonly #options: DialOptions;
  readonly #dependencies: SharedConnectionDependencies;
  readonly #time: CallTime;
  /** Those that only finish their calls, too. */
  readonly #sessions = new Set<Session>();
  readonly #waiting = new Set<OutgoingCall>();
  #current: Session | undefined;
  #attempt: AbortController | undefined;
  #isClosed = false;

  constructor(address: string, options: DialOptions, dependencies: SharedConnectionDependencies) {
    const { clock } = dependencies;
    this.#address = address;
    this.#dependencies = dependencies;
    this.#options = options;
    this.#time = { clock, deadlines: new DeadlineWheel(clock) };
  }

  call(head: CallHead, body: Uint8Array, options: CallOptions = {}): Promise<Reply> {
    return new Promise((resolve, reject) => {
      this.#begin(new UnaryCall(head, body, this.#time, resolve, reject), options.signal);
    });
  }

  open(head: CallHead, options: CallOptions = {}): Socket {
    const call = new StreamCall(head, this.#time);
    this.#begin(call, options.signal);
    return call.socket;
  }

  async close(graceMs = 0): Promise<void> {
    this.#isClosed = true;
    this.#attempt?.abort(new Error("the connection is being closed"));
    this.#current = undefined;
    const closing = new StatusError(Status.CANCELLED, "the connection was closed");
    for (const call of this.#waiting) call.fail(closing);
    this.#waiting.clear();
    await Promise.all([...this.#sessions].map((session) => session.close(graceMs)));
  }

  #begin(call: OutgoingCall, signal: AbortSignal | undefined): void {
    try {
      checkHead(call.head);
    } catch (error) {
      return call.fail(error as StatusError);
    }
    if (this.#isClosed) {
      // Who has just picked this node, which others have just given up, tries the next one.
      return call.fail(notExecutedError(`the connection to ${this.#address} is closed`));
    }
    call.watch(signal);
    if (call.isOver) return;
    if (this.#current?.isUsable) this.#current.begin(call);
    else this.#wait(call);
  }

  #wait(call: OutgoingCall): void {
    if (this.#waiting.size >= maxWaiting) {
      const text = `too many calls wait for a connection to ${this.#address}`;
      return call.fail(notExecutedError(text));
    }
    this.#waiting.add(call);
    call.onGivenUp = () => this.#waiting.delete(call);
    if (this.#attempt === undefined) void inRootContext(() => this.#connect());
  }

  async #connect(): Promise<void> {
    const { connectTimeoutMs = connectTimeoutMsDefault } = this.#options;
    const attempt = new AbortController();
    this.#attempt = attempt;
    const timer = this.#time.clock.setTimer(connectTimeoutMs, () =>
      attempt.abort(new Error(`no answer within ${connectTimeoutMs} ms`)),
    );
    let session: Session | undefined;
    let failure: StatusError | undefined;
    try {
      session = await this.#open(attempt.signal);
      this.#keep(session);
    } catch (error) {
      const reason = errorText(error);
      failure = notExecutedError(`Cannot connect to ${this.#address}: ${reason}`, error);
    }
    timer.cancel();
    this.#attempt = undefined;
    const waiting = [...this.#waiting];
    this.#waiting.clear();
    for (const call of waiting) {
      if (failure !== undefined) call.fail(failure);
      else if (!call.isOver) session?.begin(call);
    }
  }

  async #open(signal: AbortSignal): Promise<Session> {
    const { connect, start, clock } = this.#dependencies;
    const { messageBytesMax = messageBytesMaxDefault } = this.#options;
    const connection = await connect(signal);
    const giveUp = (): void => connection.destroy(signal.reason as Error);
    if (signal.aborted) giveUp();
    signal.addEventListener("abort", giveUp, { once: true });
    try {
      return await start(connection, { address: this.#address, messageBytesMax, clock });
    } finally {
      signal.removeEventListener("abort", giveUp);
    }
  }

  #keep(session: Session): void {
    this.#sessions.add(session);
    void session.whenClosed.then(() => this.#sessions.delete(session));
    if (this.#isClosed) void session.close(0);
    else this.#current = session;
  }
}
