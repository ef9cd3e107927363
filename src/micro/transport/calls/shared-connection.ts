// One connection shared by all calls to an address. It connects on demand and reconnects after a
// loss. Calls wait together while it is connecting, and they all fail as not executed if connecting
// fails.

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
import { checkHead, defaultConnectTimeoutMs, defaultMaxMessageBytes } from "./call-head.ts";
import { type CallTimers, type OutgoingCall, StreamCall, UnaryCall } from "./outgoing-call.ts";

/** An established connection. */
export interface Session {
  /** Becomes permanently false when the connection is lost or the server stops accepting calls. */
  readonly isUsable: boolean;
  /** Sends the call, or fails it. */
  begin(call: OutgoingCall): void;
  /** Closes the session. In-flight calls have `graceMs` to finish, and then fail with CANCELLED. */
  close(graceMs: number): Promise<void>;
  /** Resolves when the session is fully closed. It never rejects. */
  readonly whenClosed: Promise<void>;
}

export interface SessionSettings {
  readonly address: string;
  readonly maxMessageBytes: number;
  readonly clock: Clock;
}

export interface SharedConnectionDependencies {
  readonly clock: Clock;
  /** Opens a byte stream. Rejects if connecting fails or the signal aborts. */
  connect(signal: AbortSignal): Promise<ByteConnection>;
  /** Performs the handshake. Rejects if the connection closes before it completes. */
  start(connection: ByteConnection, settings: SessionSettings): Promise<Session>;
}

/** Maximum number of calls waiting for a connection. */
const maxWaiting = 10_000;

export class SharedConnection implements Connection {
  readonly #address: string;
  readonly #options: DialOptions;
  readonly #dependencies: SharedConnectionDependencies;
  readonly #time: CallTimers;
  /** All open sessions, including those that are draining. */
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
      // The caller picked this connection just as it was closed, and can try another node.
      return call.fail(notExecutedError(`the connection to ${this.#address} is closed`));
    }
    call.watch(signal);
    if (call.hasEnded) return;
    if (this.#current?.isUsable) this.#current.begin(call);
    else this.#wait(call);
  }

  #wait(call: OutgoingCall): void {
    if (this.#waiting.size >= maxWaiting) {
      const text = `too many calls are waiting for a connection to ${this.#address}`;
      return call.fail(notExecutedError(text));
    }
    this.#waiting.add(call);
    call.onAborted = () => this.#waiting.delete(call);
    if (this.#attempt === undefined) void inRootContext(() => this.#connect());
  }

  async #connect(): Promise<void> {
    const { connectTimeoutMs = defaultConnectTimeoutMs } = this.#options;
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
      else if (!call.hasEnded) session?.begin(call);
    }
  }

  async #open(signal: AbortSignal): Promise<Session> {
    const { connect, start, clock } = this.#dependencies;
    const { messageBytesMax: maxMessageBytes = defaultMaxMessageBytes } = this.#options;
    const connection = await connect(signal);
    const giveUp = (): void => connection.destroy(signal.reason as Error);
    if (signal.aborted) giveUp();
    signal.addEventListener("abort", giveUp, { once: true });
    try {
      return await start(connection, { address: this.#address, maxMessageBytes, clock });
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
