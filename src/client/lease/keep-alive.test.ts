import { expect, test } from "vitest";
import { Status, StatusError } from "../../base/status.ts";
import { ManualClock } from "../../io/testing/manual-clock.ts";
import { suspendAwareClock } from "../../io/time/suspend-aware-clock.ts";
import type { CallOptions } from "../../rpc/grpc/client-types.ts";
import {
  type DeepPartial,
  LeaseGrantResponse,
  type LeaseKeepAliveRequest,
  LeaseKeepAliveResponse,
  LeaseRevokeResponse,
} from "../../wire/generated/rpc.ts";
import { LeaseLostError } from "../errors.ts";
import { FakeStream, fakeTransport } from "../testing/fake-transport.ts";
import { testClient } from "../testing/test-client.ts";

type Stream = FakeStream<DeepPartial<LeaseKeepAliveRequest>, LeaseKeepAliveResponse>;

async function settle(): Promise<void> {
  for (let turn = 0; turn < 20; turn++) await Promise.resolve();
}

function leaseServer(ttl = 9, { isSleepTold: isSuspendDetected = true } = {}) {
  const clock = new ManualClock();
  const leaseClock = suspendAwareClock(
    clock,
    () => (isSuspendDetected ? clock.wallNow() : clock.now()),
    () => clock.now(),
  );
  const streams: Stream[] = [];
  const revoked: unknown[] = [];
  let nextId = 1n;
  const transport = fakeTransport({
    lease: {
      leaseGrant: async () => LeaseGrantResponse.fromPartial({ ID: nextId++, TTL: ttl }),
      leaseRevoke: async ({ ID }) => {
        revoked.push(ID);
        return LeaseRevokeResponse.fromPartial({});
      },
      leaseKeepAlive: ((options?: CallOptions) => {
        const stream: Stream = new FakeStream(options);
        streams.push(stream);
        return stream.asBidi();
      }) as never,
    },
  });
  return { clock, streams, revoked, ...testClient(transport, { clock, leaseClock }) };
}

const renewed = (ID: bigint, TTL: number) => LeaseKeepAliveResponse.fromPartial({ ID, TTL });

test("renews all leases on one stream after each third of the TTL", async () => {
  const { client, clock, streams, close } = leaseServer(9);
  const [one, two] = [await client.lease(9), await client.lease(9)];
  for (let round = 1; round <= 5; round++) {
    await clock.pass(3_000);
    expect(streams[0]?.requests).toHaveLength(2 * round);
    streams[0]?.respond(renewed(one.id, 9));
    streams[0]?.respond(renewed(two.id, 9));
    await settle();
  }
  expect(streams).toHaveLength(1);
  expect(one.held && two.held).toBe(true);
  await close();
});

test("marks a lease as lost and aborts its signal when the server reports it expired", async () => {
  const { client, clock, streams, close } = leaseServer(9);
  const lease = await client.lease(9);
  await clock.pass(3_000);
  streams[0]?.respond(renewed(lease.id, 0));
  expect(await lease.lost).toBeInstanceOf(LeaseLostError);
  expect(lease.signal.reason).toMatchObject({ reason: "leaseLost", leaseId: lease.id });
  expect(lease.held).toBe(false);
  await close();
});

test("reports a lease as not held after a pause longer than its TTL, before any timer fires", async () => {
  const { client, clock, close } = leaseServer(9);
  const lease = await client.lease(9);
  const unkept = await client.leases.grant(9, { keepAlive: false });
  clock.stall(8_999);
  expect(lease.held).toBe(true);
  clock.stall(1);
  expect(lease.held).toBe(false);
  expect(unkept.held).toBe(true); // Its holder is responsible for renewing it.
  await close();
});

test("marks a lease as lost when it is not renewed within its TTL", async () => {
  const { client, clock, close } = leaseServer(9);
  const lease = await client.lease(9);
  await clock.pass(8_999);
  expect(lease.held).toBe(true);
  await clock.pass(2);
  expect((await lease.lost).message).toContain("in time");
  await close();
});

test("counts the TTL from the first attempt when a repeated renewal is answered late", async () => {
  const { client, clock, streams, close } = leaseServer(9);
  const lease = await client.lease(9);
  expect(lease.expiresAtMs).toBe(9_000);
  await clock.pass(6_500);
  expect(streams[0]?.requests).toHaveLength(2); // They were sent at 3 s and 6 s.
  streams[0]?.respond(renewed(lease.id, 9));
  await settle();
  expect(lease.expiresAtMs).toBe(12_000);
  streams[0]?.respond(renewed(lease.id, 9));
  await settle();
  expect(lease.expiresAtMs).toBe(15_000);
  await close();
});

test("resumes renewals on a new stream after the stream breaks", async () => {
  const { client, clock, streams, close } = leaseServer(9);
  const lease = await client.lease(9);
  await clock.pass(3_000);
  streams[0]?.fail(new StatusError(Status.UNAVAILABLE, "gone"));
  await clock.pass(100);
  expect(streams).toHaveLength(2);
  expect(streams[1]?.requests).toEqual([{ ID: lease.id }]);
  streams[1]?.respond(renewed(lease.id, 9));
  await clock.pass(8_000);
  expect(lease.held).toBe(true);
  await close();
});

test("revokes a lease and stops renewing it when it is disposed", async () => {
  const { client, clock, streams, revoked, close } = leaseServer(9);
  {
    await using lease = await client.lease(9);
    expect(lease.id).toBe(1n);
  }
  expect(revoked).toEqual([1n]);
  await clock.pass(20_000);
  expect(streams.flatMap((stream) => stream.requests)).toEqual([]);
  await close();
});

test("handles a TTL that exceeds the maximum timer delay", async () => {
  const { client, clock, close } = leaseServer(9_000_000_000);
  const lease = await client.lease(9_000_000_000);
  await clock.pass(1_000);
  expect(lease.held).toBe(true);
  lease.release();
  await close();
});

test("detects immediately that a lease expired during a suspend, and then aborts its signal", async () => {
  const { client, clock, close } = leaseServer(600);
  const lease = await client.lease({ ttlMs: 600_000 });
  expect(lease.held).toBe(true);
  clock.suspend(700_000);
  expect([lease.held, lease.expiresAtMs - clock.now()]).toEqual([false, -100_000]);
  await clock.pass(250);
  expect(lease.signal.reason).toBeInstanceOf(LeaseLostError);
  await close();
});

test.each([
  ["a shorter sleep", true, 500_000],
  ["a step of the wall clock alone", false, 700_000],
])(
  "keeps the lease and renews it immediately after %s",
  async (_what, isSuspendDetected, sleptMs) => {
    const { client, clock, streams, close } = leaseServer(600, { isSleepTold: isSuspendDetected });
    const lease = await client.lease({ ttlMs: 600_000 });
    await clock.pass(10);
    clock.suspend(sleptMs);
    await clock.pass(250);
    expect([lease.held, streams[0]?.requests.length]).toEqual([true, 1]);
    await close();
  },
);

test("renews leases that are due at about the same time in one pass", async () => {
  const { client, clock, streams, close } = leaseServer(9);
  for (let count = 0; count < 200; count++) {
    await client.lease({ ttlMs: 9_000 });
    clock.advance(1);
  }
  await clock.pass(2_800);
  expect(streams[0]?.requests).toHaveLength(200);
  await close();
});

test("renews on a second stream while the first is stuck, and then replaces the first", async () => {
  const { client, clock, streams, close } = leaseServer(9);
  const lease = await client.lease(9);
  await clock.pass(3_800);
  expect(streams.map(({ requests }) => requests.length)).toEqual([1, 1]);
  expect(streams[0]?.ended).toBe(false);
  streams[1]?.respond(renewed(lease.id, 9));
  streams[1]?.finish();
  await clock.pass(6_000);
  expect([lease.held, streams[0]?.ended]).toEqual([true, true]);
  await close();
});
