// Moves a client that has several endpoints away from a member that has stopped serving without
// closing its connection, because it is paused, unreachable or cut off from its peers.
//
// Delay alone cannot distinguish a silent member from a slow member, an election or a blocked event
// loop in this process. The client therefore leaves a member only after another one has done better:
//
// 1. A check starts when a call is overdue or fails with UNAVAILABLE, or when a watch's connection
//    has been quiet for a while. It sends a probe, which is a small linearizable request.
// 2. If the member rejects the probe or sends nothing at all, the other endpoints are probed too.
//    The first one to answer wins, and the current member takes part with a head start.
// 3. After a move, streams and repeatable writes are cancelled, so that their callers retry them.
//    All other calls stay on the old connection, where a slow member can still answer them. Reads and
//    numbered writes are also sent to the new member (open-attempt.ts). Other writes are not raced in
//    that way, because a second copy could take effect after the caller's next write.
//
// A member that fails a call because it is damaged or out of service may pass the probe. It is left for
// any other member that answers. So is a learner. Its refusal becomes UNAVAILABLE, so that the caller
// repeats the call on a voter.
//
// HTTP/2 pings cannot replace the probe. etcd disconnects clients that ping more often than every
// 5 s, and a member that is cut off from its peers still acknowledges pings.

import { setMaxListeners } from "node:events";
import { Backoff } from "../../base/async/backoff.ts";
import { inRootContext } from "../../base/async/call-context.ts";
import { TransientSet } from "../../base/collections/transient.ts";
import { Status, StatusError } from "../../base/status.ts";
import type { Clock, Timer } from "../../io/time/clock.ts";
import { delay, settlesWithin } from "../../io/time/delay.ts";
import {
  maxCheckMs,
  maxPatienceMs,
  maxReachMs,
  minPatienceMs,
  quietMs,
} from "../../io/time/failover-timing.ts";
import type { Channel } from "../../rpc/grpc/client/channel.ts";
import type { SubchannelStatistics } from "../../rpc/grpc/client/subchannels.ts";
import type { ClientCallHandle } from "../../rpc/grpc/client-types.ts";
import { damagedDataPrefix, EtcdErrors, isEtcdError, outOfService } from "../../wire/errors.ts";
import { OpenAttempt } from "./open-attempt.ts";

export interface FailoverDependencies {
  readonly clock: Clock;
  /**
   * Creates a channel that connects to the first reachable one of `targets`. With `searchEnd`, it uses
   * only the first target until that signal aborts.
   */
  openChannel(targets: readonly string[], searchEnd?: AbortSignal): Channel;
  /** Sends a request that only a member with a quorum can answer. */
  probe(channel: Channel, signal: AbortSignal): Promise<unknown>;
}

/**
 * The fate of a call whose member is left. The call can `stay` in flight, or `track` rejects so that the
 * caller repeats it. With `race`, it also stays in flight, and the rejection is an `OpenAttempt`.
 */
export type Fate = "stay" | "cancel" | "race";

/** Describes a call to `Failover.track`. */
export interface TrackOptions {
  /** How long the call may go unanswered before the member is checked. Streams omit it. */
  readonly patienceMs?: number;
  /** True for a stream that may wait indefinitely, so that only a probe reveals a silent member. */
  readonly isPassive?: boolean;
  /** Called when the call's member is left. */
  onLeft(): Fate;
}

interface TrackedCall {
  readonly options: TrackOptions;
  readonly handle: ClientCallHandle | undefined;
  /** The highest Raft term that was known when the call started, or 0. */
  readonly term: number;
  dueAtMs: number;
  isAbandoned: boolean;
  leaveOpen?: () => void;
}

export class Failover {
  #targets: readonly string[];
  readonly #dependencies: FailoverDependencies;
  readonly #calls = new TransientSet<TrackedCall>();
  /** Channels to members that the client has left, which still have calls in flight. */
  readonly #retired = new Set<Channel>();
  #channel: Channel;
  #lastStarted: ClientCallHandle | undefined;
  #term = 0;
  #moved = new AbortController();
  #checking: AbortController | undefined;
  #departure: AbortSignal | undefined;
  #checkedAtMs = Number.NEGATIVE_INFINITY;
  /** Doubles while checks run out of time, because the other members may be far away. */
  #checkLimitMs = maxCheckMs;
  #timer: Timer | undefined;
  #timerAtMs = Number.POSITIVE_INFINITY;
  #isClosed = false;

  /** `targets` are the endpoints in the form that a channel accepts. */
  constructor(targets: readonly string[], dependencies: FailoverDependencies) {
    this.#targets = targets;
    this.#dependencies = dependencies;
    this.#channel = dependencies.openChannel(targets);
  }

  /** Starts a call on the current member. */
  readonly start: Channel["start"] = (method, options, listener) => {
    this.#lastStarted = this.#channel.start(method, options, listener);
    return this.#lastStarted;
  };

  get keepsOrder(): boolean | undefined {
    return this.#channel.keepsOrder;
  }

  /** Aborts at the next move. */
  get nextMove(): AbortSignal {
    return this.#moved.signal;
  }

  /** Aborts when the latest search to replace a damaged or out-of-service member has ended. */
  get departure(): AbortSignal | undefined {
    return this.#departure;
  }

  /**
   * Runs `work`, which must synchronously start one call, and monitors the member until it settles.
   * Rejects with UNAVAILABLE if the call is cancelled in order to be repeated.
   */
  async track<Result>(work: () => Promise<Result>, options: TrackOptions): Promise<Result> {
    // Calls can nest, because a watch stream that resumes starts a read while it opens.
    const outer = this.#lastStarted;
    this.#lastStarted = undefined;
    const result = work();
    const waitMs = options.patienceMs ?? (options.isPassive ? quietMs : Number.POSITIVE_INFINITY);
    const dueAtMs = this.#dependencies.clock.now() + waitMs;
    const handle = this.#lastStarted;
    const call: TrackedCall = { options, handle, term: this.#term, dueAtMs, isAbandoned: false };
    this.#lastStarted = outer;
    this.#calls.add(call);
    this.#wakeAt(dueAtMs);
    try {
      const response = await untilLeft(call, result);
      this.#recordTerm(response);
      return response;
    } catch (cause) {
      if (call.isAbandoned && cause instanceof StatusError && cause.code === Status.CANCELLED) {
        throw new StatusError(Status.UNAVAILABLE, OpenAttempt.text, { cause });
      }
      if (isLearnerRefusal(cause)) {
        this.check(options.patienceMs);
        await delay(this.#dependencies.clock, options.patienceMs ?? 0, this.nextMove);
        const { message } = EtcdErrors.notSupportedForLearner;
        throw new StatusError(Status.UNAVAILABLE, message, { cause, notExecuted: true });
      }
      if (isNoAnswer(cause) && this.#calls.has(call))
        this.check(options.patienceMs, asksToLeave(cause as Error));
      throw cause;
    } finally {
      this.#calls.delete(call);
    }
  }

  /** Moves to the first reachable one of `targets`, and uses no other member from then on. */
  setTargets(targets: readonly string[]): void {
    if (this.#isClosed) return;
    this.#targets = targets;
    this.#checking?.abort();
    this.#moveTo(this.#dependencies.openChannel(targets));
  }

  /** Checks the current member in the background, unless a check is already running. */
  check(patienceMs = maxPatienceMs, isUnfit = false): void {
    if (this.#targets.length < 2) return;
    // A channel that has no connection already tries the other endpoints.
    if (this.#checking || this.#channel.state !== "READY") return;
    const { clock } = this.#dependencies;
    if (clock.now() - this.#checkedAtMs < minPatienceMs / 2) return;
    const checking = new AbortController();
    this.#checking = checking;
    if (isUnfit) this.#departure = checking.signal;
    inRootContext(() => {
      const limit = clock.setTimer(this.#checkLimitMs, () => checking.abort(), { unref: true });
      void this.#check(patienceMs, checking.signal, isUnfit).finally(() => {
        limit.cancel();
        const nextLimitMs = checking.signal.aborted ? 2 * this.#checkLimitMs : maxCheckMs;
        this.#checkLimitMs = Math.min(nextLimitMs, maxReachMs);
        checking.abort();
        this.#checking = undefined;
        this.#checkedAtMs = clock.now();
      });
    });
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    this.#timer?.cancel();
    this.#checking?.abort();
    await Promise.all([this.#channel, ...this.#retired].map((channel) => channel.close()));
  }

  async #check(patienceMs: number, signal: AbortSignal, isUnfit: boolean): Promise<void> {
    const { clock, openChannel } = this.#dependencies;
    const current = this.#channel;
    let firstProbe = isUnfit ? Promise.resolve(false) : this.#probe(current, signal);
    for (let messages = this.#messagesReceived(); ; messages = this.#messagesReceived()) {
      if (await settlesWithin(clock, patienceMs, firstProbe)) break;
      // Frames without a message count only if they are recent, because a gRPC server acknowledges
      // a request with a ping even if it cannot execute it.
      if (messages === this.#messagesReceived() && this.#silenceMs() >= patienceMs / 2) break;
      // Data is arriving, so the answer may be queued behind it. Probe again, because a member that
      // has meanwhile noticed the loss of its leader rejects only new requests.
      firstProbe = Promise.race([firstProbe, this.#probe(current, signal)]);
    }
    if (await Promise.race([firstProbe, false])) return this.#resendAfterElection();
    if (signal.aborted) return;
    const searchEnd = new AbortController();
    setMaxListeners(0, searchEnd.signal);
    const rivals = this.#rivalOrders().map((order) => openChannel(order, searchEnd.signal));
    const winner = await Promise.race([
      firstProbe.then(async (isServing) => {
        if (isUnfit) await delay(clock, patienceMs, signal);
        return isServing ? current : this.#untilServing(current, signal);
      }),
      ...rivals.map((rival) => this.#untilServing(rival, signal)),
    ]);
    if (winner === current) this.#resendAfterElection();
    else if (winner !== undefined && !signal.aborted) this.#moveTo(winner);
    for (const rival of rivals) if (rival !== this.#channel) void rival.close();
    searchEnd.abort();
  }

  /**
   * Returns one list of targets for each other member, starting with that member. The rest of a list
   * lets the channel reconnect as usual if it becomes the current one. Before that, a slow connection
   * must not make it fall back to the member that the client wants to leave.
   */
  #rivalOrders(): string[][] {
    const targets = this.#targets;
    const connected = this.#connected()?.address;
    return targets.flatMap((target, at) =>
      target === connected ? [] : [[...targets.slice(at), ...targets.slice(0, at)]],
    );
  }

  /** Resolves to `channel` once it has answered a probe, or to undefined when `signal` aborts. */
  async #untilServing(channel: Channel, signal: AbortSignal): Promise<Channel | undefined> {
    const backoff = new Backoff({ initialMs: 100, maxMs: 400, jitter: "half" });
    while (!signal.aborted) {
      if (await this.#probe(channel, signal)) return channel;
      await delay(this.#dependencies.clock, backoff.nextDelayMs(), signal);
    }
    return undefined;
  }

  /** Resolves to true if the member is serving. An error such as a rejected token is an answer too. */
  async #probe(channel: Channel, signal: AbortSignal): Promise<boolean> {
    try {
      this.#recordTerm(await this.#dependencies.probe(channel, signal));
      return true;
    } catch (error) {
      if (!(error instanceof StatusError) || error.code === Status.CANCELLED) return false;
      return !isNoAnswer(error) && !isLearnerRefusal(error);
    }
  }

  #moveTo(channel: Channel): void {
    this.#retired.add(this.#channel);
    this.#channel = channel;
    for (const call of this.#calls.values()) this.#abandon(call);
    this.#moved.abort();
    this.#moved = new AbortController();
    this.#wakeAt(0);
  }

  /**
   * Repeats the calls that a healthy member may have forwarded to a silent leader. etcd would fail
   * them only after its request timeout of 7 s.
   */
  #resendAfterElection(): void {
    for (const call of this.#calls.values()) {
      const isUnary = call.options.patienceMs !== undefined;
      if (isUnary && call.term !== 0 && call.term < this.#term) this.#abandon(call);
    }
  }

  #abandon(call: TrackedCall): void {
    this.#calls.delete(call);
    const fate = call.options.onLeft();
    call.isAbandoned = fate === "cancel";
    if (fate === "race") call.leaveOpen?.();
    else if (call.isAbandoned) call.handle?.cancel();
  }

  #recordTerm(response: unknown): void {
    const term = (response as { header?: { raftTerm: number } } | undefined)?.header?.raftTerm;
    if (term !== undefined && term > this.#term) this.#term = term;
  }

  #wakeAt(atMs: number): void {
    if (atMs >= this.#timerAtMs || this.#isClosed) return;
    const { clock } = this.#dependencies;
    this.#timer?.cancel();
    this.#timerAtMs = atMs;
    this.#timer = inRootContext(() =>
      clock.setTimer(Math.max(1, atMs - clock.now()), () => this.#onTimer(), { unref: true }),
    );
  }

  #onTimer(): void {
    const nowMs = this.#dependencies.clock.now();
    let nextMs = Number.POSITIVE_INFINITY;
    let shortestMs = Number.POSITIVE_INFINITY;
    for (const call of this.#calls.values()) {
      if (call.dueAtMs <= nowMs) {
        const { patienceMs } = call.options;
        const leftMs = patienceMs === undefined ? quietMs - this.#silenceMs() : 0;
        if (leftMs <= 0) shortestMs = Math.min(shortestMs, patienceMs ?? maxPatienceMs);
        call.dueAtMs = nowMs + (leftMs > 0 ? leftMs : (patienceMs ?? quietMs));
      }
      nextMs = Math.min(nextMs, call.dueAtMs);
    }
    if (shortestMs !== Number.POSITIVE_INFINITY) this.check(shortestMs);
    for (const channel of this.#retired) {
      const { callsStarted, callsSucceeded, callsFailed } = channel.statistics();
      if (callsStarted > callsSucceeded + callsFailed) nextMs = Math.min(nextMs, nowMs + quietMs);
      else if (this.#retired.delete(channel)) void channel.close();
    }
    this.#timerAtMs = Number.POSITIVE_INFINITY;
    // Each pass visits every call, so let one pass handle all calls that are due at about the same time.
    this.#wakeAt(Math.max(nextMs, nowMs + minPatienceMs / 4));
  }

  /** Returns the time since the current member last sent anything, or 0 without a connection. */
  #silenceMs(): number {
    const connection = this.#connected()?.connections.at(-1);
    if (connection === undefined) return 0;
    return this.#dependencies.clock.wallNow() - connection.lastReceivedAt.getTime();
  }

  #messagesReceived(): number | undefined {
    return this.#connected()?.connections.at(-1)?.messagesReceived;
  }

  #connected(): SubchannelStatistics | undefined {
    return this.#channel.statistics().subchannels.find(({ state }) => state === "READY");
  }
}

function untilLeft<Result>(call: TrackedCall, result: Promise<Result>): Promise<Result> {
  return new Promise((resolve, reject) => {
    // A function literal that is assigned to a property would outlive the call (see STYLE.md).
    const leaveOpen = () => reject(new OpenAttempt(result, () => call.handle?.cancel()));
    call.leaveOpen = leaveOpen;
    result.then(resolve, reject);
  });
}

function isLearnerRefusal(error: unknown): boolean {
  return error instanceof StatusError && isEtcdError(error, EtcdErrors.notSupportedForLearner);
}

function asksToLeave(error: Error): boolean {
  return error.message.startsWith(damagedDataPrefix) || isEtcdError(error, outOfService);
}

function isNoAnswer(error: unknown): boolean {
  const code = error instanceof StatusError ? error.code : undefined;
  return code === Status.UNAVAILABLE || code === Status.DEADLINE_EXCEEDED;
}
