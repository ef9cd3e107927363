// A model of etcd's Go client on a real gRPC channel. It knows nothing about
// Portal. Its rules and times are those of go.etcd.io/etcd/client/v3 at v3.7.3:
//
// - Calls and streams go to the connected members in turn, and wait for a connection.
// - A read is repeated after any UNAVAILABLE, and a write only after two fixed texts (retry.go).
// - A watch resumes after UNAVAILABLE, with a backoff of at most 100 ms (watch.go).
// - A lease is renewed after a third of its TTL. A failed stream is reopened after 500 ms, and the lease
//   is given up one TTL after its last renewal (lease.go).

import { withResolvers } from "../../src/base/async/with-resolvers.ts";
import { Status, StatusError } from "../../src/base/status.ts";
import { systemClock } from "../../src/io/time/clock.ts";
import { delay } from "../../src/io/time/delay.ts";
import { Channel } from "../../src/rpc/grpc/client/channel.ts";
import type { ClientCallHandle } from "../../src/rpc/grpc/client-types.ts";
import { Metadata } from "../../src/rpc/grpc/metadata.ts";
import { EtcdErrors } from "../../src/wire/errors.ts";
import type { Event } from "../../src/wire/generated/kv.ts";
import {
  LeaseKeepAliveRequest,
  LeaseKeepAliveResponse,
  WatchRequest,
  WatchResponse,
} from "../../src/wire/generated/rpc.ts";

const maxAttempts = 100;
const backoffMs = 25;
const version = { "client-api-version": "3.7" };
const watchBackoffMs = 100;
const leaseLoopMs = 500;
const unsentTexts = ["there is no address available", "there is no connection available"];

export class EtcdClient {
  readonly #channel: Channel;
  readonly #quorum: number;
  readonly #timeoutMs: number;
  #isClosed = false;

  constructor(endpoints: readonly string[], timeoutMs = 10_000) {
    this.#timeoutMs = timeoutMs;
    this.#channel = new Channel(endpoints, { balancer: "round_robin", userAgent: "grpc-go/1.79" });
    this.#channel.connect();
    this.#quorum = Math.floor(endpoints.length / 2) + 1;
  }

  async call(method: string, request: Uint8Array, kind: "read" | "write"): Promise<Buffer> {
    const options = {
      deadlineMs: systemClock.now() + this.#timeoutMs,
      waitForReady: true,
      metadata: new Metadata(version),
    };
    for (let attempt = 1; ; attempt++) {
      try {
        return await this.#channel.rawUnary(`/etcdserverpb.${method}`, request, options);
      } catch (error) {
        if (!(error instanceof StatusError) || error.code !== Status.UNAVAILABLE) throw error;
        // gRPC itself repeats a call that no server has started.
        const isUnsent = error.notExecuted || unsentTexts.includes(error.message);
        if (attempt === maxAttempts || (kind === "write" && !isUnsent)) throw error;
      }
      if (attempt % this.#quorum === 0) await delay(systemClock, backoffMs);
    }
  }

  /** Watches the keys from `key` on, since the first revision. Resolves when the watch ends for good, but rejects for a lost leader. */
  async watch(
    onEvent: (event: Event) => void,
    { requiresLeader = false, key = Buffer.of(0) } = {},
  ): Promise<void> {
    const value = { key, rangeEnd: Uint8Array.of(0), startRevision: 1 };
    while (!this.#isClosed) {
      const { handle, ended } = this.#open("Watch/Watch", requiresLeader, (message) => {
        for (const event of WatchResponse.decode(message).events) {
          value.startRevision = (event.kv?.modRevision ?? 0) + 1;
          onEvent(event);
        }
      });
      const request = WatchRequest.fromPartial({ requestUnion: { $case: "createRequest", value } });
      write(handle, WatchRequest.encode(request).finish());
      const { code, text } = await ended;
      if (text === EtcdErrors.noLeader.message) throw new Error(text);
      if (code !== Status.UNAVAILABLE) return;
      await delay(systemClock, watchBackoffMs);
    }
  }

  /** Renews a lease. Resolves to true if the client gives it up, and to false once it is closed. */
  async keepAlive(ID: bigint, ttl: number): Promise<boolean> {
    let deadlineMs = systemClock.now() + 1000 * ttl;
    let dueMs = 0;
    let stream: ClientCallHandle | undefined;
    const renewIfDue = () => {
      if (stream && systemClock.now() >= dueMs)
        write(stream, LeaseKeepAliveRequest.encode({ ID }).finish());
    };
    const open = async (): Promise<void> => {
      const { handle, ended } = this.#open("Lease/LeaseKeepAlive", true, (message) => {
        const ttlMs = 1000 * LeaseKeepAliveResponse.decode(message).TTL;
        [dueMs, deadlineMs] = [systemClock.now() + ttlMs / 3, systemClock.now() + ttlMs];
      });
      stream = handle;
      renewIfDue();
      await ended;
      stream = undefined;
      await delay(systemClock, leaseLoopMs);
      if (!this.#isClosed) void open();
    };
    void open();
    while (!this.#isClosed && systemClock.now() < deadlineMs) {
      await delay(systemClock, leaseLoopMs);
      renewIfDue();
    }
    return !this.#isClosed;
  }

  close(): Promise<void> {
    this.#isClosed = true;
    return this.#channel.close();
  }

  #open(method: string, requiresLeader: boolean, onMessage: (message: Buffer) => void) {
    const { promise: ended, resolve } = withResolvers<{ code: number; text: string }>();
    const handle = this.#channel.rawStream(
      `/etcdserverpb.${method}`,
      {
        onHeaders() {},
        onDrain() {},
        onMessage: (message, start, end) => onMessage(message.subarray(start, end)),
        onEnd: (code, text) => resolve({ code, text }),
      },
      {
        waitForReady: true,
        metadata: new Metadata({ ...version, hasleader: String(requiresLeader) }),
      },
    );
    return { handle, ended };
  }
}

function write(handle: ClientCallHandle, message: Uint8Array): void {
  handle.write(message, 0, message.length);
}
