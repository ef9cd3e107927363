import { describe, expect, test } from "vitest";
import { Status, type StatusCode } from "../../../base/status.ts";
import { ManualClock } from "../../../io/testing/manual-clock.ts";
import type { GrpcServer } from "../../../rpc/grpc/server/server.ts";
import type { RawUnaryCall, RawUnaryHandler } from "../../../rpc/grpc/server-types.ts";
import { EtcdErrors, toStatusError } from "../../../wire/errors.ts";
import {
  LeaseCheckpointRequest,
  LeaseGrantRequest,
  LeaseKeepAliveRequest,
  LeaseKeepAliveResponse,
  LeaseLeasesResponse,
  LeaseTimeToLiveRequest,
  LeaseTimeToLiveResponse,
} from "../../../wire/generated/rpc.ts";
import { Lessor } from "../../lease/lessor.ts";
import type { LessorOptions } from "../../lease/lessor-options.ts";
import { CommandField } from "../../member/apply/command-field.ts";
import { peerCallsOver } from "../../member/cluster/peer-calls.ts";
import type { LeaderTracker } from "../../member/leadership/leader-tracker.ts";
import { LeaseCalls } from "../../member/leases/lease-calls.ts";
import type { RenewalWitness } from "../../member/leases/renewal-witness.ts";
import type { Proposer } from "../../member/loop/proposals.ts";
import { Membership } from "../../member/membership/membership.ts";
import { MemberMetrics } from "../../member/metrics/member-metrics.ts";
import { Store } from "../../mvcc/store.ts";
import { noPeerClient } from "../../peer/no-peers.ts";
import { MemoryBackend } from "../../storage/memory-backend.ts";
import { anyCaller } from "../testing/any-caller.ts";
import { FakeStreamCall, settle } from "../testing/fake-stream-call.ts";
import { type LeaseReplica, LeaseService } from "./lease-service.ts";

/** A fake member that records its proposals. */
class FakeMember {
  readonly clock = new ManualClock();
  readable = true;
  readonly proposed: { readonly field: number; readonly message: Buffer }[] = [];
  readonly lessor: Lessor;
  readonly replica: LeaseReplica;
  readonly service: LeaseService;
  readonly #handlers = new Map<string, RawUnaryHandler>();

  constructor(options: Partial<LessorOptions> = {}, fullDisk?: string) {
    const store = Store.open({}, { backend: new MemoryBackend() });
    const readClocks = () => ({ memberId: 22n, nowMs: 0, wallMs: 0, uptimeMs: 0 });
    this.lessor = new Lessor(
      { minTtlSeconds: 2, ...options },
      { rows: store, backend: store.backend, readClocks },
    );
    this.lessor.promote(0);
    const { clock } = this;
    this.replica = {
      clusterId: 11n,
      memberId: 22n,
      store: { currentRevision: 9 } as LeaseReplica["store"],
      lessor: this.lessor,
      auth: { enabled: false } as LeaseReplica["auth"],
      raftTerm: 3,
      header: () => ({ clusterId: 11n, memberId: 22n, revision: 9, raftTerm: 3 }),
      propose: (field, proposer, message, start, end) => {
        const isRenewal = field === CommandField.leaseCheckpoint;
        if (isRenewal && this.failure)
          return proposer?.fail(this.failure.code, this.failure.message);
        this.proposed.push({ field, message: Buffer.from(message.slice(start, end)) });
        if (!isRenewal) return this.#answer(proposer as Proposer);
        for (const { ID, remainingTTL } of LeaseCheckpointRequest.decode(message).checkpoints) {
          this.lessor.checkpoint(ID, remainingTTL, clock.now());
        }
        proposer?.reply(new Uint8Array(0), 0, 0);
      },
      readIndexAsync: () => Promise.resolve(),
      canReadNow: () => this.readable,
      leaseCalls: {
        renew: (id) => calls.renew(id),
        times: (id, withKeys) =>
          this.lessor.isPrimary
            ? calls.times(id, withKeys)
            : Promise.reject(toStatusError(EtcdErrors.leaderChanged)),
      },
    };
    const leadership = {
      role: "leader",
      leader: 22n,
      onChange: () => () => {},
      changed: async (ms: number) => {
        clock.stall(ms);
      },
    };
    const calls = new LeaseCalls({
      clock,
      store,
      lessor: this.lessor,
      membership: new Membership(undefined),
      leadership: leadership as unknown as LeaderTracker,
      metrics: new MemberMetrics(),
      calls: peerCallsOver(noPeerClient),
      replica: { ...this.replica, fullDisk, appliedIndex: 0 },
      raw: { term: 3, role: "leader", commit: 0, committedAfter: () => [] },
      witness: { notify: async () => true } as RenewalWitness,
      requestTimeoutMs: 1000,
      confirmMs: 500,
    });
    this.service = new LeaseService(this.replica, clock, anyCaller);
    const server: Pick<GrpcServer, "addRawUnary" | "addRawStream"> = {
      addRawUnary: (path, handler) => void this.#handlers.set(path, handler),
      addRawStream: () => {},
    };
    this.service.register(server as GrpcServer);
  }

  failure: { readonly code: StatusCode; readonly message: string } | undefined;

  #answer(proposer: Proposer): void {
    const failure = this.failure;
    queueMicrotask(() => {
      if (failure) proposer.fail(failure.code, failure.message);
      else proposer.reply(Buffer.from("xreplyx"), 1, 6);
    });
  }

  /** Calls a unary method and resolves to its response or its error status. */
  call(name: string, request: Uint8Array): Promise<Buffer | { code: number; message: string }> {
    return new Promise((resolve) => {
      const call = {
        reply: (source: Uint8Array, start: number, end: number) =>
          resolve(Buffer.from(source.slice(start, end))),
        fail: (code: number, message: string) => resolve({ code, message }),
      };
      const handler = this.#handlers.get(`/etcdserverpb.Lease/${name}`) as RawUnaryHandler;
      const padded = Buffer.concat([Buffer.alloc(2), request]);
      handler(call as unknown as RawUnaryCall, padded, 2, padded.length);
    });
  }

  keepAlive() {
    const call = new FakeStreamCall();
    const stream = this.service.openKeepAlive(call);
    return {
      call,
      stream,
      send: (ID: bigint) => {
        const bytes = Buffer.from(LeaseKeepAliveRequest.encode({ ID }).finish());
        stream.onMessage(bytes, 0, bytes.length);
      },
      received: async () => {
        await settle(3);
        return call.messages.splice(0).map((message) => {
          const response = LeaseKeepAliveResponse.decode(message);
          expect(message.equals(LeaseKeepAliveResponse.encode(response).finish())).toBe(true);
          expect(response.header).toEqual(this.replica.header());
          return [response.ID, response.TTL];
        });
      },
    };
  }
}

describe("grant and revoke", () => {
  test("chooses a missing id before proposing and keeps a given one", async () => {
    const member = new FakeMember();
    for (const ID of [0n, 0n, 5n, -5n]) {
      const request = LeaseGrantRequest.encode({ ID, TTL: 60 }).finish();
      expect(await member.call("LeaseGrant", request)).toEqual(Buffer.from("reply"));
    }
    const granted = member.proposed.map(({ message }) => LeaseGrantRequest.decode(message));
    expect(member.proposed.every(({ field }) => field === CommandField.leaseGrant)).toBe(true);
    expect(granted.map(({ TTL }) => TTL)).toEqual([60, 60, 60, 60]);
    const ids = granted.map(({ ID }) => ID);
    expect(ids.slice(2)).toEqual([5n, -5n]);
    expect(ids[0]).toBeGreaterThan(0n);
    expect(ids[1]).toBeGreaterThan(ids[0] as bigint);
  });

  test("returns the error of a proposal and rejects malformed requests", async () => {
    const member = new FakeMember();
    member.failure = EtcdErrors.leaseNotFound;
    expect(await member.call("LeaseRevoke", Buffer.from([8, 1]))).toEqual({
      code: Status.NOT_FOUND,
      message: "etcdserver: requested lease not found",
    });
    expect(await member.call("LeaseGrant", Buffer.from([8]))).toMatchObject({
      code: Status.INTERNAL,
    });
  });
});

test("LeaseTimeToLive works with keys, without keys and for an unknown lease", async () => {
  const member = new FakeMember();
  member.lessor.grant(7n, 60, 0);
  member.lessor.attach(7n, "b");
  member.lessor.attach(7n, "a");
  member.clock.stall(1500);
  const ask = async (ID: bigint, keys: boolean) => {
    const request = LeaseTimeToLiveRequest.encode({ ID, keys }).finish();
    const reply = await member.call("LeaseTimeToLive", request);
    const { header, ...rest } = LeaseTimeToLiveResponse.decode(reply as Buffer);
    expect(header).toEqual(member.replica.header());
    return { ...rest, keys: rest.keys.map((key) => Buffer.from(key).toString()) };
  };
  expect(await ask(7n, true)).toEqual({ ID: 7n, TTL: 58, grantedTTL: 60, keys: ["a", "b"] });
  member.readable = false;
  expect(await ask(7n, false)).toEqual({ ID: 7n, TTL: 58, grantedTTL: 60, keys: [] });
  expect(await ask(8n, true)).toEqual({ ID: 8n, TTL: -1, grantedTTL: 0, keys: [] });
  member.lessor.demote();
  const request = LeaseTimeToLiveRequest.encode({ ID: 7n, keys: false }).finish();
  expect(await member.call("LeaseTimeToLive", request)).toEqual({
    code: Status.UNAVAILABLE,
    message: "etcdserver: leader changed",
  });
});

test("LeaseLeases lists the leases", async () => {
  const member = new FakeMember();
  member.lessor.grant(7n, 60, 0);
  member.lessor.grant(8n, 30, 0);
  const reply = LeaseLeasesResponse.decode(
    (await member.call("LeaseLeases", Buffer.alloc(0))) as Buffer,
  );
  expect(reply.leases.map(({ ID }) => ID)).toEqual([8n, 7n]);
});

test("long lists of leases and keys are complete and yield to the event loop", async () => {
  const member = new FakeMember();
  const numbers = Array.from({ length: 3000 }, (_, i) => 1000 + i);
  for (const n of numbers.toReversed()) {
    member.lessor.grant(BigInt(n), n, 0);
    member.lessor.attach(3999n, String(n));
  }
  const request = LeaseTimeToLiveRequest.encode({ ID: 3999n, keys: true }).finish();
  const asked = [
    member.call("LeaseLeases", Buffer.alloc(0)),
    member.call("LeaseTimeToLive", request),
  ];
  expect(await Promise.race([...asked, settle(2).then(() => "others")])).toBe("others");
  const [leases, times] = (await Promise.all(asked)) as [Buffer, Buffer];
  expect(LeaseLeasesResponse.decode(leases).leases.map(({ ID }) => Number(ID))).toEqual(numbers);
  expect(
    LeaseTimeToLiveResponse.decode(times).keys.map((key) => Number(Buffer.from(key).toString())),
  ).toEqual(numbers);
});

describe("keepalive", () => {
  test("renews synchronously when no log entry is needed, and returns 0 for an unknown lease", async () => {
    const member = new FakeMember();
    member.lessor.grant(7n, 60, 0);
    const client = member.keepAlive();
    client.send(7n);
    expect(await client.received()).toEqual([[7n, 60]]);
    client.send(7n);
    client.send(8n);
    expect(client.call.messages).toHaveLength(2);
    expect(await client.received()).toEqual([
      [7n, 60],
      [8n, 0],
    ]);
    client.stream.onHalfClose();
    expect(client.call.status).toEqual({ code: 0, message: "" });
  });

  test("renewals share log entries, keep their order and are answered before the stream ends", async () => {
    const member = new FakeMember();
    const client = member.keepAlive();
    const ids = Array.from({ length: 1024 }, (_, i) => BigInt(i + 1));
    for (const id of ids) {
      if (id % 2n) member.lessor.grant(id, 60, 0);
      if (id <= 256n) expect(client.call.isPaused).toBe(false);
      client.send(id);
    }
    client.stream.onHalfClose();
    expect([client.call.isPaused, client.call.status]).toEqual([true, undefined]);
    expect(await client.received()).toEqual(ids.map((id) => [id, id % 2n ? 60 : 0]));
    expect(member.proposed).toHaveLength(2);
    expect(client.call.status).toEqual({ code: 0, message: "" });
  });

  test("a single-member cluster renews leases on a full disk", async () => {
    const member = new FakeMember({}, "no space for the log");
    member.lessor.grant(7n, 60, 0);
    member.failure = EtcdErrors.noSpace;
    const client = member.keepAlive();
    client.send(7n);
    expect(await client.received()).toEqual([[7n, 60]]);
  });

  test("a renewal of an unknown lease waits for committed entries to be applied", async () => {
    const member = new FakeMember();
    member.readable = false;
    const client = member.keepAlive();
    client.send(7n);
    expect(client.call.messages).toEqual([]);
    member.lessor.grant(7n, 60, 0);
    expect(await client.received()).toEqual([[7n, 60]]);
  });

  test("a renewal of an expired lease is answered once the lease is revoked", async () => {
    const member = new FakeMember();
    member.lessor.grant(7n, 10, 0);
    member.clock.stall(10_000);
    const client = member.keepAlive();
    client.send(7n);
    expect(await client.received()).toEqual([]);
    expect(client.call.messages).toEqual([]);
    member.lessor.revoke(7n);
    member.clock.advance(10);
    expect(await client.received()).toEqual([[7n, 0]]);
  });

  test("an overdue renewal holds up only its own lease, and its timeout spares a working stream", async () => {
    const member = new FakeMember();
    member.readable = false;
    const stuck: { resolve(ttl: number): void; reject(error: Error): void }[] = [];
    member.replica.leaseCalls.renew = (id) =>
      id === 1n
        ? new Promise((resolve, reject) => stuck.push({ resolve, reject }))
        : Promise.resolve(5);
    const client = member.keepAlive();
    for (const id of [1n, 2n]) client.send(id);
    expect(await client.received()).toEqual([]);
    member.clock.advance(500);
    for (const id of [1n, 1n, 3n]) client.send(id);
    client.stream.onHalfClose();
    expect((await client.received()).join(" ")).toBe("2,5 3,5");
    stuck.shift()?.reject(toStatusError(EtcdErrors.timeout));
    await settle();
    stuck.shift()?.resolve(600);
    expect((await client.received()).join(" ")).toBe("1,600");
    // The later requests need a renewal that began after them, and share one.
    expect([stuck.length, client.call.status]).toEqual([1, undefined]);
    stuck.shift()?.resolve(600);
    expect((await client.received()).join(" ")).toBe("1,600 1,600");
    expect(client.call.status).toEqual({ code: 0, message: "" });
  });

  test("a renewal clears the checkpointed remaining TTL", async () => {
    const member = new FakeMember({ checkpointIntervalMs: 1000 });
    member.lessor.grant(7n, 60, 0);
    member.lessor.checkpoint(7n, 20, 0);
    const client = member.keepAlive();
    client.send(7n);
    expect(await client.received()).toEqual([[7n, 60]]);
    expect(member.lessor.timeToLive(7n, 0)?.ttl).toBe(60);
  });

  test("a leader confirms its leadership before it answers", async () => {
    const member = new FakeMember();
    member.readable = false;
    member.lessor.grant(7n, 60, 0);
    const client = member.keepAlive();
    client.send(7n);
    expect(client.call.messages).toEqual([]);
    expect(await client.received()).toEqual([[7n, 60]]);
  });

  test("the stream ends once when there is no leader, the member stops or the client cancels", async () => {
    const member = new FakeMember();
    member.lessor.grant(7n, 60, 0);
    member.lessor.demote();
    const client = member.keepAlive();
    client.send(7n);
    await client.received();
    const timeout = { code: 14, message: "etcdserver: request timed out" };
    expect(client.call.status).toEqual(timeout);
    const stopped = member.keepAlive();
    stopped.send(7n);
    member.service.close();
    await stopped.received();
    expect(stopped.call.status).toEqual({ code: 14, message: "etcdserver: server stopped" });
    const gone = member.keepAlive();
    gone.send(7n);
    gone.stream.onCancel();
    await gone.received();
    expect(gone.call.status).toBeUndefined();
  });
});
