// A subchannel manages the connection to one endpoint. It is IDLE until `connect` is called, and
// then moves through CONNECTING to READY. After a failed attempt it stays in TRANSIENT_FAILURE
// until its backoff ends. It never connects on its own. Losing an established connection does not
// count as a failure, however soon it happens.

import { backoffDelayMs } from "../../../base/async/backoff.ts";
import { inRootContext } from "../../../base/async/call-context.ts";
import { Status, type StatusCode } from "../../../base/status.ts";
import type { Clock, Timer } from "../../../io/time/clock.ts";
import { type ClientHandler, type ClientHttp2Session, ErrorCode } from "../../http2/types.ts";
import type { ChannelState } from "../client-types.ts";
import {
  type ConnectionRecord,
  type ConnectionStatistics,
  connectionStatistics,
} from "../connection-statistics.ts";
import { type Failure, failureOf } from "../failure.ts";
import { Keepalive, type KeepaliveOptions } from "../keepalive.ts";
import { textOf } from "../rpc-error.ts";
import { type Endpoint, endpointText } from "../target.ts";
import { StateHistory } from "./state-history.ts";

/** Opens a connection and starts an HTTP/2 session on it. Rejects if either step fails. */
export type Connector = (
  endpoint: Endpoint,
  handler: ClientHandler,
  signal: AbortSignal,
  /** Called between the two steps. */
  onAccepted?: () => void,
) => Promise<ClientHttp2Session>;

export const silentServerText =
  "the server accepts connections but does not answer, and may still be starting";

export interface SubchannelDependencies {
  readonly connector: Connector;
  readonly clock: Clock;
  readonly random: () => number;
}

export interface SubchannelOptions {
  readonly backoff: BackoffOptions;
  readonly connectTimeoutMs: number;
  /**
   * Lets one attempt that has timed out continue until this age, beside the following attempts. A
   * short timeout then reports a dead server early, and still reaches a distant one.
   */
  readonly lateConnectMs?: number | undefined;
  readonly keepalive: KeepaliveOptions | undefined;
}

/**
 * After `maxQuickLosses` consecutive connections that closed within `stableMs` without serving a
 * call, reconnects are limited to one per `stableMs`.
 */
const stableMs = 1_000;
const maxQuickLosses = 8;

/**
 * The properties that a resolver reports for an endpoint in addition to its address. They can
 * change without affecting the connection.
 */
export interface EndpointTraits {
  /**
   * The endpoint's relative share of calls for weighted balancers, which is 1 unless the resolver
   * sets it.
   */
  readonly weight: number;
  /** Arbitrary data from the resolver, for a custom balancer. */
  readonly attributes: Readonly<Record<string, unknown>>;
}

/**
 * The connection to one endpoint, as a balancer sees it. It stays IDLE until `connect` is called,
 * and after a failed attempt it stays in TRANSIENT_FAILURE until its backoff ends.
 */
export class Subchannel {
  /** Identifies the subchannel within its channel, starting from 1. */
  readonly id: number;
  /** The address to which the subchannel connects. */
  readonly endpoint: Endpoint;
  /** The weight and attributes from the latest resolution. */
  traits: EndpointTraits = { weight: 1, attributes: {} };
  /** Number of calls assigned to this subchannel. */
  callsStarted = 0;
  /** Number of calls that ended with OK. */
  callsSucceeded = 0;
  /** Number of calls that ended with a status other than OK. */
  callsFailed = 0;
  /** When the last call started, on the channel's monotonic clock. */
  lastCallStartedMs = 0;
  /** @deprecated Use `lastStates` from `channel.statistics()`. */
  readonly history: StateHistory;
  readonly #options: SubchannelOptions;
  readonly #dependencies: SubchannelDependencies;
  readonly #onChange: (subchannel: Subchannel) => void;
  #state: ChannelState = "IDLE";
  #session: ClientHttp2Session | undefined;
  #connectedMs = 0;
  /** All open sessions, including those that are draining. */
  readonly #sessions = new Map<ClientHttp2Session, ConnectionRecord>();
  #lastConnectionId = 0;
  #keepaliveTimeMs: number;
  #attempt: AbortController | undefined;
  #lateAttempt: AbortController | undefined;
  #failures = 0;
  #quickLosses = 0;
  #isFailing = false;
  #backoffTimer: Timer | undefined;
  /** @internal Why the last connection attempt failed, if it did. */
  lastFailure: Failure | undefined;

  /** @internal */
  constructor(
    id: number,
    endpoint: Endpoint,
    options: SubchannelOptions,
    dependencies: SubchannelDependencies,
    onChange: (subchannel: Subchannel) => void,
  ) {
    this.id = id;
    this.endpoint = endpoint;
    this.history = new StateHistory(dependencies.clock);
    this.#options = options;
    this.#dependencies = dependencies;
    this.#onChange = onChange;
    this.#keepaliveTimeMs = options.keepalive?.timeMs ?? 0;
  }

  /** The current connectivity. Reading it does not start a connection. */
  get state(): ChannelState {
    return this.#state;
  }

  /** @deprecated Use `isUsable` and `connections`. The session is internal to the channel. */
  get session(): ClientHttp2Session | undefined {
    return this.#session;
  }

  /** True if the subchannel is READY and its connection accepts new calls. */
  get isUsable(): boolean {
    const session = this.#session;
    return session !== undefined && !session.closed && !session.draining;
  }

  /** Number of calls in flight, including those on draining connections. */
  get activeCalls(): number {
    let count = 0;
    for (const session of this.#sessions.keys()) count += session.activeStreams;
    return count;
  }

  /**
   * True if the last connection attempt failed. It stays true while the next attempt is in
   * progress.
   */
  get isFailing(): boolean {
    return this.#isFailing;
  }

  /** Why the last connection attempt failed, or "" if it succeeded. */
  get lastError(): string {
    return this.lastFailure?.message ?? "";
  }

  /** The statistics of all open connections, including those that are draining. */
  get connections(): ConnectionStatistics[] {
    const { clock } = this.#dependencies;
    return [...this.#sessions].map(([session, mark]) => connectionStatistics(session, mark, clock));
  }

  /**
   * Counts a call that has ended or has moved to another subchannel.
   *
   * @deprecated Balancers must not call this. The channel does.
   */
  countEnded(code: StatusCode): void {
    if (code === Status.OK) this.callsSucceeded++;
    else this.callsFailed++;
  }

  /** Starts a connection attempt if the subchannel is IDLE. Does nothing in any other state. */
  connect(): void {
    if (this.#state !== "IDLE") return;
    const { clock } = this.#dependencies;
    const connect = () => void inRootContext(() => this.#connect());
    const delayMs = this.#connectedMs + stableMs - clock.now();
    if (this.#quickLosses < maxQuickLosses || delayMs <= 0) return connect();
    this.#backoffTimer = clock.setTimer(delayMs, connect, { unref: true });
    this.#change("CONNECTING");
  }

  /**
   * Returns the subchannel to IDLE and closes its connection gracefully, so that calls in flight
   * can finish.
   */
  disconnect(): void {
    this.#endAttempts();
    const session = this.#session;
    this.#session = undefined;
    session?.goAway(ErrorCode.NO_ERROR);
    if (this.#state !== "SHUTDOWN") this.#enter("IDLE");
  }

  /**
   * Stops accepting calls permanently. Resolves when the calls in flight have ended, with no time
   * limit.
   */
  async retire(): Promise<void> {
    this.disconnect();
    this.#enter("SHUTDOWN");
    await Promise.all([...this.#sessions.keys()].map((session) => session.whenClosed));
  }

  /**
   * @internal Destroys the connections immediately, without waiting for a server that may never
   * close its side.
   */
  cutOff(): void {
    for (const session of [...this.#sessions.keys()]) session.destroy();
  }

  /** @deprecated The channel shuts down its subchannels. A balancer should use `disconnect`. */
  async shutdown(graceMs: number): Promise<void> {
    const timer = this.#dependencies.clock.setTimer(graceMs, () => this.cutOff());
    await this.retire();
    timer.cancel();
  }

  /**
   * Drops a connection that is READY but has run out of stream ids, so that a new one can be
   * opened.
   *
   * @deprecated Balancers must not call this. The channel does.
   */
  checkUsable(): void {
    const session = this.#session;
    if (session === undefined || this.isUsable) return;
    this.#onLost();
    session.goAway(ErrorCode.NO_ERROR);
  }

  /** Resets the backoff, so that the next `connect` starts an attempt immediately. */
  resetBackoff(): void {
    this.#failures = 0;
    if (this.#state !== "TRANSIENT_FAILURE") return;
    this.#backoffTimer?.cancel();
    this.#change("IDLE");
  }

  async #connect(): Promise<void> {
    const { connector, clock } = this.#dependencies;
    const attempt = new AbortController();
    this.#attempt = attempt;
    this.#change("CONNECTING");
    const abort = () => attempt.abort(new Error("timeout"));
    const { connectTimeoutMs, lateConnectMs = 0 } = this.#options;
    let timeoutText = "timeout";
    const onAccepted = () => {
      timeoutText += `: ${silentServerText}`;
    };
    const onTimeout = () => {
      const extraMs = lateConnectMs - connectTimeoutMs;
      if (extraMs <= 0 || this.#lateAttempt || this.#attempt !== attempt) return abort();
      timer = clock.setTimer(extraMs, abort, { unref: true });
      this.#lateAttempt = attempt;
      this.#attempt = undefined;
      this.#onFailed(timeoutText);
    };
    let timer = clock.setTimer(connectTimeoutMs, onTimeout, { unref: true });
    // The handler may be called before the connector returns the session.
    let lossReason: string | undefined;
    const onLost = (session: unknown, reason: string) => {
      lossReason ??= reason;
      if (this.#session === session) this.#onLost();
    };
    const handler: ClientHandler = {
      onClose: (session, error) => onLost(session, error?.message ?? "connection closed"),
      onGoAway: (session, code, debug) => {
        if (code === ErrorCode.ENHANCE_YOUR_CALM && debug === "too_many_pings") {
          this.#keepaliveTimeMs *= 2;
        }
        onLost(
          session,
          `received goaway with code ${code} and debug data ${JSON.stringify(debug)}`,
        );
      },
    };
    try {
      const session = await connector(this.endpoint, handler, attempt.signal, onAccepted);
      const isWanted = this.#attempt === attempt || this.#lateAttempt === attempt;
      if (!isWanted || lossReason !== undefined || session.closed) {
        session.destroy();
        if (this.#attempt === attempt) throw new Error(lossReason ?? "connection closed");
        return;
      }
      this.#endAttempts(attempt);
      this.#onConnected(session);
    } catch (error) {
      if (this.#attempt !== attempt) return;
      this.#attempt = undefined;
      this.#onFailed(textOf(error));
    } finally {
      timer.cancel();
      if (this.#lateAttempt === attempt) this.#lateAttempt = undefined;
    }
  }

  #endAttempts(winner?: AbortController): void {
    for (const attempt of [this.#attempt, this.#lateAttempt])
      if (attempt !== winner) attempt?.abort();
    this.#attempt = undefined;
    this.#lateAttempt = undefined;
    this.#backoffTimer?.cancel();
  }

  #onConnected(session: ClientHttp2Session): void {
    this.#connectedMs = this.#dependencies.clock.now();
    this.#failures = 0;
    this.#isFailing = false;
    this.lastFailure = undefined;
    this.#session = session;
    // Keepalive continues while the connection drains, so that its remaining calls fail if the
    // server disappears.
    const keepalive = this.#startKeepalive(session);
    const id = ++this.#lastConnectionId;
    this.#sessions.set(session, { id, openedMs: this.#connectedMs, keepalive });
    void session.whenClosed.then(() => this.#sessions.delete(session));
    this.#change("READY");
  }

  #startKeepalive(session: ClientHttp2Session): Keepalive | undefined {
    const { keepalive } = this.#options;
    if (keepalive === undefined) return undefined;
    const options = { ...keepalive, timeMs: this.#keepaliveTimeMs };
    return new Keepalive(session, options, this.#dependencies.clock);
  }

  #onFailed(reason: string): void {
    this.#isFailing = true;
    const text = `connection error: cannot connect to ${endpointText(this.endpoint)}: ${reason}`;
    this.lastFailure = failureOf(Status.UNAVAILABLE, text, { kind: "connect", cause: reason });
    const { random } = this.#dependencies;
    const delayMs = backoffDelayMs(this.#options.backoff, this.#failures++, random);
    const onBackoffEnd = (): void => {
      if (this.#state === "TRANSIENT_FAILURE") this.#change("IDLE");
    };
    this.#backoffTimer = this.#dependencies.clock.setTimer(delayMs, onBackoffEnd, { unref: true });
    this.#change("TRANSIENT_FAILURE");
  }

  #onLost(): void {
    const { hasAnswered, farewell, streamsStarted } = this.#session as ClientHttp2Session;
    this.#session = undefined;
    if (this.#state !== "READY") return;
    const hasServed = hasAnswered || (farewell?.isRenewal && streamsStarted > 0);
    const livedMs = this.#dependencies.clock.now() - this.#connectedMs;
    this.#quickLosses = hasServed || livedMs >= stableMs ? 0 : this.#quickLosses + 1;
    this.#change("IDLE");
  }

  #change(state: ChannelState): void {
    this.#enter(state);
    this.#onChange(this);
  }

  #enter(state: ChannelState): void {
    if (state === this.#state) return;
    this.#state = state;
    this.history.add(state, state === "TRANSIENT_FAILURE" ? this.lastError : "");
  }
}

/** The exponential backoff between a channel's connection attempts. */
export interface BackoffOptions {
  /** The delay after the first failure. Default 1,000. */
  readonly initialMs: number;
  /** The factor by which each delay exceeds the previous one. Default 1.6. */
  readonly factor: number;
  /** The limit up to which the delay grows, in milliseconds. Default 120,000. */
  readonly maxMs: number;
  /** Maximum fraction of the delay that is randomly added or subtracted. Default 0.2. */
  readonly jitter: number;
}

/** The defaults from gRPC's connection backoff specification. */
export const connectionBackoff: BackoffOptions = {
  initialMs: 1_000,
  factor: 1.6,
  maxMs: 120_000,
  jitter: 0.2,
};
