// The `Channel` of grpc-js: a numeric connectivity state, callbacks for state changes, and
// byte-level calls. Closing a channel lets its in-flight calls finish.

import { setMaxListeners } from "node:events";
import type { ChannelState } from "../../grpc/client-types.ts";
import type { Encoding } from "../../grpc/types.ts";
import { type ChannelzRef, channelzIdOf } from "../channelz.ts";
import { CompressionAlgorithms, ConnectivityState, Propagate } from "../constants.ts";
import type { Deadline, Untyped } from "../definitions.ts";
import { type ChannelOptions, numberOf } from "../options.ts";
import type { ServerSurfaceCall } from "../server/surface-calls.ts";
import { isEmpty } from "./call-credentials.ts";
import { type BytesCall, type CallRoute, ChannelCall, timeoutOf } from "./channel-call.ts";
import { ChannelCredentials, ComposedCredentials } from "./channel-credentials.ts";
import { shareTransport, type TransportShare } from "./shared-transport.ts";
import { parseChannelTarget } from "./targets.ts";

/** The channel methods that a client uses. Channel pools also implement this interface. */
export interface ChannelInterface extends Omit<Channel, "getChannelzRef"> {
  /** An implementation may omit this method. It is untyped so that callers need not check for it. */
  getChannelzRef?: Untyped;
}

/** A logical connection to a target, which several clients can share. */
export class Channel {
  readonly #target: string;
  readonly #share: TransportShare;
  readonly #route: CallRoute;
  readonly #closing = new AbortController();
  readonly #writtenTarget: string;
  #isClosed = false;

  constructor(target: string, credentials: ChannelCredentials, options: ChannelOptions = {}) {
    if (typeof target !== "string") throw new TypeError("Channel target must be a string");
    if (!(credentials instanceof ChannelCredentials))
      throw new TypeError("Channel credentials must be a ChannelCredentials object");
    if (typeof options !== "object") throw new TypeError("Channel options must be an object");
    const parsed = parseChannelTarget(target, options);
    const algorithm = numberOf(options, "grpc.default_compression_algorithm");
    this.#target = parsed.name;
    this.#writtenTarget = target;
    // Channels that differ only in their call credentials share a transport.
    const composed = credentials instanceof ComposedCredentials ? credentials : undefined;
    const share = shareTransport(parsed, composed?.channelCredentials ?? credentials, options);
    this.#share = share;
    this.#route = {
      share,
      target: parsed.name,
      authority: options["grpc.default_authority"] ?? parsed.host,
      credentials() {
        const own = composed?.callCredentials;
        const supplied = share.connector?.getCallCredentials();
        return !supplied || isEmpty(supplied) ? own : (own?.compose(supplied) ?? supplied);
      },
      waiting: new Set(),
      encoding: algorithm ? (CompressionAlgorithms[algorithm] as Encoding) : undefined,
    };
    setMaxListeners(0, this.#closing.signal);
  }

  /** Refuses new calls and cancels those that wait for a connection. In-flight calls may finish. */
  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#closing.abort();
    for (const cancel of this.#route.waiting) cancel();
    this.#share.release();
  }

  /** Returns the channel's target, including its scheme. */
  getTarget(): string {
    return this.#target;
  }

  /**
   * Returns the current state. With `tryToConnect`, it then starts connecting if the channel is
   * idle.
   */
  getConnectivityState(tryToConnect: boolean): ConnectivityState {
    if (this.#isClosed) return ConnectivityState.SHUTDOWN;
    const { transport } = this.#share;
    const { state } = transport;
    if (tryToConnect) transport.connect();
    return ConnectivityState[state];
  }

  /** Calls back once: when the state differs from `known`, or with an error at the deadline. */
  watchConnectivityState(
    known: ConnectivityState,
    deadline: Deadline,
    callback: (error?: Error) => void,
  ): void {
    this.#throwIfClosed();
    const timeoutMs = timeoutOf(deadline);
    const options = { signal: this.#closing.signal, ...(timeoutMs !== undefined && { timeoutMs }) };
    const deadlineError = () => new Error("Deadline passed without connectivity state change");
    // Call back outside the promise, so that a throwing callback causes an ordinary uncaught
    // exception.
    this.#share.transport.watchState(ConnectivityState[known] as ChannelState, options).then(
      () => process.nextTick(callback),
      () => process.nextTick(callback, this.#isClosed ? undefined : deadlineError()),
    );
  }

  /** Returns the id under which the channelz service reports this channel. */
  getChannelzRef(): ChannelzRef<"channel"> {
    return { kind: "channel", id: channelzIdOf(this.#share.transport), name: this.#writtenTarget };
  }

  /**
   * Creates a call with serialized messages, without interceptors. Throws if the channel is closed.
   */
  createCall(
    path: string,
    deadline: Deadline,
    host?: string | null,
    parent?: ServerSurfaceCall | null,
    propagateFlags?: number | null,
  ): BytesCall {
    if (typeof path !== "string")
      throw new TypeError("Channel#createCall: method must be a string");
    if (Number.isNaN(Number(deadline)) || typeof deadline === "string")
      throw new TypeError("Channel#createCall: deadline must be a number or Date");
    this.#throwIfClosed();
    const flags = propagateFlags ?? Propagate.DEFAULTS;
    const inherited = parent && flags & Propagate.DEADLINE ? parent.getDeadline() : deadline;
    const deadlineMs = Math.min(Number(deadline), Number(inherited));
    const call = new ChannelCall(this.#route, path, deadlineMs, host ?? undefined);
    if (parent && flags & Propagate.CANCELLATION) call.cancelWith(parent);
    return call;
  }

  #throwIfClosed(): void {
    if (this.#isClosed) throw new Error("Channel has been shut down");
  }
}
