// Makes the attempts of one unary call. Each waits for a token and for the call's turn.
//
// Invariant: a write is sent again only if it was certainly not executed, if its number rules out a
// second effect (write-copies.ts), or if the caller has marked it as repeatable.

import { Status, StatusError } from "../../base/status.ts";
import { delay } from "../../io/time/delay.ts";
import { patienceFor } from "../../io/time/failover-timing.ts";
import type { CallOptions as RpcCallOptions } from "../../rpc/grpc/client-types.ts";
import type { Retries } from "../../rpc/retry/retries.ts";
import type { CallOptions } from "../call-options.ts";
import { ClosedError, cancelled, markRefusal, PortalError, toPortalError } from "../errors.ts";
import type { CallHost } from "./call-host.ts";
import type { CallOrder } from "./call-order.ts";
import type { Fate } from "./failover.ts";
import { OpenAttempt } from "./open-attempt.ts";
import type { Turn } from "./turn.ts";
import type { WriteCopies } from "./write-copies.ts";

export interface UnaryCallOptions<Response> {
  readonly send: (options: RpcCallOptions) => Promise<Response>;
  readonly isRead: boolean;
  readonly isRepeatable: boolean;
  readonly options: CallOptions;
  readonly deadlineMs: number;
  readonly turn: Turn | undefined;
  /** Set for the writes that Portal can number. */
  readonly copies: WriteCopies | undefined;
}

/** Time that is reserved before the deadline for the last attempt. */
const lastAttemptMs = 50;

export class UnaryCall<Response> {
  readonly #call: UnaryCallOptions<Response>;
  readonly #host: CallHost;
  #deadlineMs: number;
  #signal: AbortSignal | undefined;
  #retries: Retries | undefined = undefined;
  #hasRefreshedToken = false;
  #lastFailure: StatusError | undefined = undefined;
  /** Ends the stalls of a write that waits for a silent member. */
  #endStalls: (() => void) | undefined = undefined;

  constructor(call: UnaryCallOptions<Response>, host: CallHost) {
    this.#call = call;
    this.#host = host;
    this.#deadlineMs = call.deadlineMs;
    this.#signal = call.options.signal;
  }

  /** Rejects with a `PortalError`. */
  async run(): Promise<Response> {
    const { options, turn, copies } = this.#call;
    const host = this.#host;
    try {
      for (;;) {
        if (host.closed) throw this.#closedError(this.#lastFailure);
        if (copies?.mustLeave) this.#leaveSequence(copies);
        const token = options.token ?? host.tokens?.current;
        let isSent = false;
        try {
          // Nothing is awaited between these checks and the request, so each wait repeats them all.
          const left = copies?.write.isStranded && this.#takeLeft(copies);
          const wait = !left && this.#waitToSend(token);
          if (wait) await wait;
          else {
            isSent = true;
            const rpc = host.rpcOptions(this.#signal, this.#deadlineMs, token);
            const response = await (left || this.#send(rpc));
            host.outage = undefined;
            if (turn?.access.kind === "write") this.#finishWrite(host.order, turn, rpc);
            return response;
          }
        } catch (failure) {
          if (failure instanceof OpenAttempt) return await this.#race(failure);
          const pause = this.#recover(markRefusal(failure), isSent, token);
          if (pause) await pause;
        }
      }
    } finally {
      this.#endStalls?.();
      copies?.end();
      if (turn?.endsWithRequest) host.order.finish(turn);
    }
  }

  /** Returns undefined if the call may be sent now. */
  #waitToSend(token: string | undefined): Promise<unknown> | undefined {
    const { turn, copies } = this.#call;
    const { tokens, order, clock } = this.#host;
    if (token === undefined && tokens) return this.#host.logIn(this.#signal, this.#deadlineMs);
    // A numbered write has had its turn, and its sequence keeps the order.
    const needsTurn = turn && !copies?.isNumbered;
    let wait: () => Promise<void>;
    if (needsTurn && !order.isReady(turn)) wait = () => order.whenReady(turn);
    else if (copies && !copies.write.isReady) wait = () => copies.write.whenWoken();
    else if (needsTurn && turn.isOvertaken) throw overtaken(this.#lastFailure);
    else return undefined;
    const timeoutMs = this.#deadlineMs - clock.now();
    if (!turn?.access.heldSince || !needsTurn)
      return this.#host.waitFor("earlier calls", { signal: this.#signal, timeoutMs }, wait);
    // The writes under a lock have their own limits. A release that timed out with them would keep the
    // lock, so the wait does not count toward its limit.
    return wait().then(() => {
      this.#deadlineMs = clock.now() + timeoutMs;
    });
  }

  #send(rpc: RpcCallOptions & { stamper?: RpcCallOptions["stamper"] }): Promise<Response> {
    const { send, options, copies } = this.#call;
    const { failover } = this.#host.transport;
    if (copies?.hasStrays) options.onResend?.();
    if (copies) rpc.stamper = copies.write;
    copies?.onSent();
    if (failover === undefined) return send(rpc);
    const patienceMs = patienceFor(rpc.timeoutMs ?? Number.POSITIVE_INFINITY);
    return failover.track(() => send(rpc), { patienceMs, onLeft: () => this.#onMemberLeft() });
  }

  #onMemberLeft(): Fate {
    const { isRead, isRepeatable, copies, turn } = this.#call;
    if (isRead || (copies?.isNumbered && this.#host.allowsRetries)) return "race";
    // A grant has no turn, so its late copy cannot overtake another write.
    if (isRepeatable) return copies && turn === undefined ? "race" : "cancel";
    // The write stays where it is, and the later ones must not wait for its number.
    if (copies?.isNumbered) copies.write.sequence.end();
    copies?.leave();
    this.#stall();
    return "stay";
  }

  /** Lets reads and the writes of other keys pass, while this write waits for a silent member. */
  #stall(): void {
    const { turn } = this.#call;
    if (turn === undefined) return;
    const { order } = this.#host;
    const ends = [order.delay(turn, "member"), order.stall(turn, "line")];
    this.#endStalls = () => {
      this.#endStalls = undefined;
      for (const end of ends) end();
    };
  }

  /** Continues on another member, while the earlier attempt may still answer. */
  #race(left: OpenAttempt): Promise<Response> {
    this.#call.copies?.onLeft(left);
    this.#lastFailure = left;
    this.#retries = undefined;
    return left.race((signal) => {
      this.#signal = signal;
      return this.run();
    }, this.#signal);
  }

  /** Handles a write that must not be sent with its number again. Throws if its outcome stays unknown. */
  #leaveSequence(copies: WriteCopies): void {
    if (!copies.isOpen || this.#call.isRepeatable) copies.restart();
    else if (copies.left) copies.leave();
    else throw this.#unknownOutcome();
  }

  /** Returns the answer of the earlier member, since a stranded write cannot be sent again. */
  #takeLeft(copies: WriteCopies): Promise<Response> {
    const { response } = copies.left as OpenAttempt;
    copies.left = undefined;
    this.#stall();
    return response as Promise<Response>;
  }

  #finishWrite(order: CallOrder, turn: Turn, { timeoutMs }: RpcCallOptions): void {
    if (turn.later.size > 0 && timeoutMs !== undefined && !turn.isNumbered) {
      const leftMs = this.#deadlineMs - this.#host.clock.now();
      order.reportPace(turn, timeoutMs - leftMs, leftMs);
    }
    this.#endStalls?.();
    order.markEffect(turn);
    order.finish(turn);
  }

  /** Throws if the call has failed for good. Otherwise returns the backoff, if there is one. */
  #recover(error: unknown, isSent: boolean, token: string | undefined): Promise<void> | undefined {
    if (!(error instanceof StatusError)) throw error;
    const { options, isRepeatable, copies } = this.#call;
    const host = this.#host;
    this.#endStalls?.();
    const failure = isSent ? copies?.onFailed(error) : undefined;
    if (failure === "again") return undefined;
    if (failure === "overtaken") throw overtaken(undefined, !copies?.hasStrays);
    if (host.closed && error.code === Status.CANCELLED) throw this.#closedError(error);
    const ownToken = options.token === undefined ? token : undefined;
    if (ownToken !== undefined && host.isStaleToken(error) && !this.#hasRefreshedToken) {
      this.#hasRefreshedToken = true;
      host.tokens?.invalidate(ownToken);
      return undefined;
    }
    const lastFailure = this.#lastFailure;
    const isTimeUp = error.code === Status.DEADLINE_EXCEEDED;
    // The earlier failure names the cause, if the time ran out while connecting or repeating.
    if (isTimeUp && (copies?.doubt || (lastFailure && error.notExecuted)))
      throw toPortalError(copies?.doubt ?? lastFailure);
    if (error.notExecuted && error.code === Status.UNAVAILABLE) host.outage = error;
    this.#retries ??= host.newRetries();
    if (failure !== "transient" && !this.#retries.allows(error, isRepeatable))
      return this.#giveUp(error);
    if (copies && !copies.isNumbered && copies.isOpen) copies.restart();
    // Once an attempt may have been executed, no later failure may claim the opposite.
    if (lastFailure?.notExecuted !== false || !error.notExecuted) this.#lastFailure = error;
    this.#hasRefreshedToken &&= error.notExecuted;
    return this.#pause(this.#retries);
  }

  /** The refusal of one copy says nothing about the others, so it strands the write instead. */
  #giveUp(error: StatusError): undefined {
    const { copies } = this.#call;
    if (!copies?.isOpen || error === copies.doubt) throw toPortalError(error);
    if (error.code === Status.CANCELLED) throw cancelledInDoubt(error);
    copies.abandon(`its retry has failed: ${error.message}`);
    return undefined;
  }

  /**
   * Waits for the next attempt, and throws if there is none. A backoff that would outlast the deadline
   * is shortened, so that a server that starts late is still reached.
   */
  async #pause(retries: Retries): Promise<void> {
    const { clock, transport, closeSignal } = this.#host;
    const leftMs = this.#deadlineMs - clock.now();
    const isLast = !retries.hasMore || leftMs <= 2 * lastAttemptMs;
    if (retries.hasMore) {
      const delayMs = isLast ? leftMs : Math.min(retries.nextDelayMs(), leftMs - lastAttemptMs);
      await delay(clock, delayMs, closeSignal, this.#signal);
      retries.count();
      // A member that asks its clients to leave answers faster than another one can be connected. The
      // last attempt therefore waits for the move, but keeps half of the remaining time for itself.
      const departure = transport.failover?.departure;
      if (departure && !retries.hasMore)
        await delay(
          clock,
          (this.#deadlineMs - clock.now()) / 2,
          closeSignal,
          this.#signal,
          departure,
        );
    }
    if (this.#signal?.aborted) throw cancelled(this.#signal);
    if (!isLast) return;
    const { copies } = this.#call;
    // The copy on the member that was left may still answer.
    if (copies?.left && !this.#call.isRepeatable) copies.write.abandon();
    else throw copies?.isOpen ? this.#unknownOutcome() : toPortalError(this.#lastFailure);
  }

  /** Returns the failure that has left the write in doubt, and adds why that cannot be resolved. */
  #unknownOutcome(): PortalError {
    const { doubt, obstacle } = this.#call.copies as WriteCopies;
    const cause = doubt ?? new StatusError(Status.UNAVAILABLE, OpenAttempt.text);
    const error = toPortalError(cause) as PortalError;
    if (obstacle === undefined) return error;
    const text = `${error.message}. The write may have taken effect, and ${obstacle}`;
    return new PortalError(error.code, text, { cause, reason: error.reason });
  }

  #closedError(cause: StatusError | undefined): ClosedError {
    const { copies } = this.#call;
    const notExecuted = (cause?.notExecuted ?? true) && !copies?.isOpen && !copies?.hasStrays;
    return new ClosedError("Client", { cause, notExecuted });
  }
}

function overtaken(cause?: StatusError, notExecuted = cause?.notExecuted ?? true): PortalError {
  const text =
    "Cannot retry the write: a later write has gone first. Read the key before you write it again";
  return new PortalError(Status.ABORTED, text, { cause, notExecuted });
}

function cancelledInDoubt(cause: StatusError): PortalError {
  return new PortalError(cause.code, cause.message, { cause });
}
