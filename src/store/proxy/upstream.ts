// The proxy's connection to the cluster: one channel that balances round-robin over all endpoints,
// as etcd's client does. Requests and responses stay encoded. A unary call is retried if it
// certainly was not executed. A read is also retried when its outcome is unknown.

import type { Logger } from "../../base/log/logger.ts";
import { Status } from "../../base/status.ts";
import { type Transport, transportOver } from "../../client/connection/grpc-transport.ts";
import { markRefusal } from "../../client/errors.ts";
import type { Clock, Timer } from "../../io/time/clock.ts";
import { Channel, type ChannelOptions } from "../../rpc/grpc/client/channel.ts";
import type {
  CallOptions,
  ClientCallHandle,
  ClientCallListener,
} from "../../rpc/grpc/client-types.ts";
import { Metadata } from "../../rpc/grpc/metadata.ts";
import { RpcError } from "../../rpc/grpc/rpc-error.ts";
import type { ServerCall } from "../../rpc/grpc/server-types.ts";
import { onlyGrpcProxy } from "../../rpc/grpc/subchannel/proxy-choice.ts";
import { Retries, type RetryRule } from "../../rpc/retry/retries.ts";
import { onBehalfOfMetadata } from "../../wire/audit-record.ts";
import { MemberListRequest, MemberListResponse } from "../../wire/generated/rpc.ts";
import { repeatingHeaders, repeatsMetadata } from "../../wire/repeated-calls.ts";
import { archiveMetadata } from "../../wire/snapshot-format.ts";

export interface UpstreamOptions {
  readonly endpoints: readonly string[];
  /** Options for the connections to members, such as certificates, message sizes and keepalive. */
  readonly channel: ChannelOptions;
  /**
   * Interval at which the endpoints are refreshed from MemberList, or 0 to keep the configured
   * ones.
   */
  readonly syncIntervalMs: number;
}

/** The part of a client's metadata that is forwarded to the cluster, including its credentials. */
export type ForwardedMetadata = Metadata | undefined;

export interface UnaryOptions {
  readonly forwarded?: ForwardedMetadata;
  /** The deadline, on the channel's clock. */
  readonly deadlineMs?: number;
  readonly signal?: AbortSignal;
  readonly timeoutMs?: number;
  readonly waitForReady?: boolean;
  /** Whether the call has no side effects and so may be retried when its outcome is unknown. */
  readonly isRead?: boolean;
}

const retryRule: RetryRule = {
  maxAttempts: 10,
  codes: new Set([Status.UNAVAILABLE]),
  backoff: { initialMs: 50, maxMs: 1_000 },
};
/** Time that calls in flight get to finish after the endpoints have changed. */
const graceMs = 60_000;

export class Upstream {
  /**
   * A transport for the proxy's own clients. It follows endpoint changes and is closed with this
   * object.
   */
  readonly transport: Transport;
  readonly #options: UpstreamOptions;
  readonly #clock: Clock;
  readonly #log: Logger;
  #endpoints: readonly string[];
  #channel: Channel;
  #syncTimer: Timer | undefined;
  #isClosed = false;

  /** Throws a `StatusError` if an endpoint is malformed. */
  constructor(options: UpstreamOptions, dependencies: { clock: Clock; log: Logger }) {
    this.#options = options;
    this.#clock = dependencies.clock;
    this.#log = dependencies.log;
    this.#endpoints = options.endpoints;
    this.#channel = this.#open();
    this.transport = borrowed(this.#channel);
    this.#scheduleSync();
  }

  get endpoints(): readonly string[] {
    return this.#endpoints;
  }

  get clock(): Clock {
    return this.#clock;
  }

  /** Makes a unary call with retries. Rejects with an `RpcError`. */
  async unary(path: string, message: Uint8Array, options: UnaryOptions = {}): Promise<Buffer> {
    const { forwarded, isRead = false, ...callOptions } = options;
    let retries: Retries | undefined;
    for (;;) {
      try {
        // The last attempt waits for its member, because a refusal would reach the proxy's client.
        const call = { ...callOptions, ...metadataOption(forwarded, retries?.hasMore ?? true) };
        return await this.#channel.rawUnary(path, message, call);
      } catch (failure) {
        const error = markRefusal(failure);
        if (!(error instanceof RpcError) || this.#isClosed) throw error;
        retries ??= new Retries(retryRule, { clock: this.#clock });
        if (!retries.allows(error, isRead) || !(await retries.pause(options))) throw error;
      }
    }
  }

  /** `isRepeated` states that the stream is opened again if a member that is out of service ends it. */
  stream(
    path: string,
    listener: ClientCallListener,
    forwarded?: ForwardedMetadata,
    isRepeated = true,
  ): ClientCallHandle {
    const options = metadataOption(forwarded, isRepeated);
    return this.#channel.rawStream(path, listener, options);
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    this.#syncTimer?.cancel();
    await this.#channel.close();
  }

  #open(): Channel {
    const options: ChannelOptions = {
      ...onlyGrpcProxy(),
      balancer: "round_robin",
      // Keep the backoff short, because many clients wait for a restarting member.
      backoff: { initialMs: 250, maxMs: 10_000 },
      ...this.#options.channel,
    };
    const channel = new Channel(this.#endpoints, options, { headers: repeatingHeaders });
    channel.connect();
    return channel;
  }

  #scheduleSync(): void {
    const { syncIntervalMs } = this.#options;
    if (syncIntervalMs <= 0 || this.#isClosed) return;
    this.#syncTimer = this.#clock.setTimer(
      syncIntervalMs,
      () => void this.#sync().finally(() => this.#scheduleSync()),
      { unref: true },
    );
  }

  async #sync(): Promise<void> {
    try {
      const request = MemberListRequest.encode({ linearizable: false }).finish();
      const path = "/etcdserverpb.Cluster/MemberList";
      const reply = await this.unary(path, request, { timeoutMs: 5_000, isRead: true });
      const { members } = MemberListResponse.decode(reply);
      // Skip members that have not started, which have no name yet, and learners, which refuse most
      // calls.
      const usable = members.filter(({ name, isLearner }) => name !== "" && !isLearner);
      this.#use(usable.flatMap(({ clientURLs }) => clientURLs));
    } catch (error) {
      this.#log.info("Auto sync endpoints failed.", { error });
    }
  }

  #use(endpoints: readonly string[]): void {
    const isSame = [...endpoints].sort().join() === [...this.#endpoints].sort().join();
    if (endpoints.length === 0 || isSame || this.#isClosed) return;
    const former = this.#channel;
    this.#endpoints = endpoints;
    this.#channel = this.#open();
    Object.assign(this.transport, borrowed(this.#channel));
    this.#log.info("the cluster's endpoints have changed", { endpoints });
    void former.close(graceMs);
  }
}

/** The channel's own headers state that a refused call is repeated. */
function metadataOption(forwarded: ForwardedMetadata, isRepeated: boolean): CallOptions {
  if (isRepeated) return forwarded === undefined ? {} : { metadata: forwarded };
  const metadata = forwarded?.clone() ?? new Metadata();
  metadata.set(repeatsMetadata, "false");
  return { metadata };
}

function borrowed(channel: Channel): Transport {
  return { ...transportOver(channel), close: async () => {} };
}

const forwardedNames = [
  "token",
  "authorization",
  "hasleader",
  archiveMetadata.name,
  onBehalfOfMetadata.name,
  onBehalfOfMetadata.address,
] as const;

/** Returns the part of a call's metadata that is forwarded to the cluster. */
export function forwardedMetadataOf(call: Pick<ServerCall, "metadata">): ForwardedMetadata {
  let forwarded: Metadata | undefined;
  for (const name of forwardedNames) {
    const value = call.metadata.get(name);
    if (value === undefined) continue;
    forwarded ??= new Metadata();
    forwarded.set(name, value);
  }
  return forwarded;
}

/** Returns a key for the forwarded metadata. Only calls with equal keys may share a response. */
export function forwardedMetadataKey(forwarded: ForwardedMetadata): string {
  return forwardedNames.map((name) => forwarded?.get(name) ?? "").join("\n");
}
