// Tests the rules that keep a lease from expiring early, from deleting a key that it no longer
// holds, and from being used without permission.
import { expect, test } from "vitest";
import { runSteps } from "../../base/async/steps.ts";
import { Store } from "../mvcc/store.ts";
import { maxBackendKeyBytes } from "../storage/backend.ts";
import { MemoryBackend } from "../storage/memory-backend.ts";
import { renewalSlackMs } from "./lease-deadline.ts";
import { Lessor, RenewResult } from "./lessor.ts";

/** Returns a leader that granted lease 1 for 10 s at time 0. */
function setUp() {
  const backend = new MemoryBackend();
  const rows = Store.open({}, { backend });
  const clocks = { memberId: 1n, nowMs: 0, wallMs: 1e12, uptimeMs: 1e6 };
  const readClocks = () => ({ ...clocks });
  const open = () =>
    new Lessor(
      { minTtlSeconds: 1, graceMs: 1_000, checkpointIntervalMs: 4_000 },
      { rows, backend, readClocks },
    );
  let index = 0;
  const restart = () => rows.flush(++index).then(open);
  const lessor = lead(open(), 0);
  lessor.grant(1n, 10, 0);
  return { lessor, backend, clocks, restart };
}

function lead(lessor: Lessor, nowMs: number): Lessor {
  runSteps(lessor.beginTerm(nowMs));
  lessor.promote(nowMs);
  lessor.pledge();
  return lessor;
}

function expectExpiry(lessor: Lessor, endMs: number): void {
  expect([lessor.expired(endMs - 1, 10), lessor.expired(endMs, 10)]).toEqual([[], [1n]]);
}

test("a lease that reuses an id does not expire with its predecessor", () => {
  const { lessor } = setUp();
  lessor.revoke(1n);
  lessor.grant(1n, 60, 0);
  expectExpiry(lessor, 60_000);
});

test("the retry of a revocation skips an id that has been granted again", () => {
  const { lessor } = setUp();
  lessor.grant(2n, 10, 0);
  expect(lessor.expired(10_000, 10)).toHaveLength(2);
  lessor.revoke(1n);
  lessor.grant(1n, 60, 10_000);
  expect(lessor.expired(20_000, 10)).toEqual([2n]);
});

test.each([true, false])(
  "a re-elected leader forgets its earlier expiries (demoted: %s)",
  (isDemoted) => {
    const { lessor } = setUp();
    expectExpiry(lessor, 10_000);
    if (isDemoted) {
      lessor.demote();
      expect(lessor.renew(1n, 10_000)).toBe(RenewResult.notPrimary);
    }
    lessor.checkpoint(1n, 0, 10_000);
    expectExpiry(lead(lessor, 11_000), 20_000 + renewalSlackMs);
  },
);

test("the renewal of an earlier lease with the same id covers no renewal of the new one", () => {
  const { lessor } = setUp();
  lessor.renewalApplied(1n, 5_000);
  expect(lessor.renew(1n, 5_000)).toBe(RenewResult.needsCheckpoint);
});

test("a term without a pledge is remembered across a restart", async () => {
  const { lessor, restart } = setUp();
  runSteps(lessor.beginTerm(1_000));
  expectExpiry(lead(await restart(), 50_000), 61_000);
});

test("each renewal earns another grace period, which a restart keeps", async () => {
  const { lessor, restart } = setUp();
  lead(lessor, 9_500).checkpoint(1n, 0, 10_000 - renewalSlackMs);
  expectExpiry(lead(await restart(), 22_000), 22_000 + 1_000 + 2 * 2_000);
});

test("a deadline that was set after one restart is correct after the next", async () => {
  const { clocks, restart } = setUp();
  Object.assign(clocks, { nowMs: 70, wallMs: 1e12 + 4_000, uptimeMs: 1e6 + 4_000 });
  (await restart()).checkpoint(1n, 0, 70);
  Object.assign(clocks, { nowMs: 30, wallMs: 1e12 + 5_000, uptimeMs: 1e6 + 5_000 });
  expectExpiry(lead(await restart(), 30), 9_030 + renewalSlackMs);
});

test("a request of this process is not backdated when the wall clock has been set back", () => {
  const { lessor, clocks } = setUp();
  Object.assign(clocks, { wallMs: 1e12 - 60_000, uptimeMs: 1e6 + 10 });
  const request = lessor.stamp(Buffer.of(8, 10));
  expect(lessor.proposedAtMs(request, 0, request.length)).toBeUndefined();
});

test("only a complete stamp inside a request backdates it", () => {
  const { lessor, clocks } = setUp();
  Object.assign(clocks, { wallMs: 1e12 - 3_000, uptimeMs: 1e6 - 2_000 });
  const request = lessor.stamp(Buffer.alloc(0));
  expect(lessor.proposedAtMs(request, 0, request.length)).toBe(-2_000);
  expect(lessor.proposedAtMs(request, 1, request.length)).toBeUndefined();
  expect(lessor.proposedAtMs(request.fill(0, 0, 1), 0, request.length)).toBeUndefined();
});

test("an authorization holds for one set of permissions, until another key is attached", () => {
  const { lessor } = setUp();
  const permissions = {};
  lessor.markAuthorized(1n, permissions);
  expect([permissions, {}].map((one) => lessor.isAuthorized(1n, one))).toEqual([true, false]);
  lessor.attach(1n, "secret");
  expect(lessor.isAuthorized(1n, permissions)).toBe(false);
  expect(lessor.boundsOf(1n)).toEqual(["secret", "secret"]);
  lessor.attach(1n, "other");
  expect(lessor.boundsOf(1n)).toEqual(["other", "secret"]);
});

test("adopting a database forgets the leases, keys and leadership of the old one", async () => {
  const [{ lessor }, other] = [setUp(), setUp()];
  lessor.grant(2n, 10, 0);
  for (const key of ["a", "b"]) lessor.attach(1n, key);
  for (const key of ["c", "d"]) other.lessor.attach(1n, key);
  await other.restart();
  lessor.adopt(other.backend);
  expect([lessor.leases(), [...lessor.keysOf(1n)]]).toEqual([[1n], ["c", "d"]]);
  expect(lessor.expired(60_000, 10)).toEqual([]);
  expect([...lessor.keysOf(2n)]).toEqual([]);
});

test.each([-9, -8, -7])(
  "a detached key of the longest row name %i bytes stays detached",
  async (offset) => {
    let { lessor, restart, backend } = setUp();
    const key = (letter: string) => letter.repeat(maxBackendKeyBytes + offset);
    const letters = () => [...lessor.keysOf(1n)].map((one) => one[0]).join("");
    for (const letter of "ab") lessor.attach(1n, key(letter));
    lessor = await restart();
    lessor.attach(1n, key("c"));
    for (let i = 0; i < 2; i++) {
      lessor.attach(1n, key("a"));
      lessor.detach(1n, key("a"));
    }
    await restart();
    lessor.adopt(backend);
    expect(letters()).toBe("bc");
  },
);

test("neither a revoked nor an expired lease is checkpointed", () => {
  const { lessor } = setUp();
  lessor.revoke(1n);
  lessor.grant(1n, 60, 3_000);
  // The old lease's remaining TTL would shorten the new lease.
  expect(lessor.dueCheckpoints(4_000)).toEqual([]);
  // A remaining TTL of 0 would be applied as a renewal.
  expect(lessor.dueCheckpoints(63_000)).toEqual([]);
});

test("a standalone member trusts the wall clock only after a reboot, and needs no second pledge", async () => {
  const backend = new MemoryBackend();
  const rows = Store.open({}, { backend });
  const clocks = { memberId: 1n, nowMs: 0, wallMs: 1e12, uptimeMs: 1e6, bootId: "first" };
  const dependencies = {
    rows,
    backend,
    readClocks: () => ({ ...clocks }),
    isStandalone: () => true,
  };
  const open = () => new Lessor({ minTtlSeconds: 1, graceMs: 1_000 }, dependencies);
  const first = lead(open(), 0);
  first.grant(1n, 10, 0);
  // The member crashes early in its next term.
  runSteps(first.beginTerm(0));
  await rows.flush(1);
  Object.assign(clocks, { wallMs: 1e12 + 9_500, uptimeMs: 1e6 + 2_000 });
  expectExpiry(lead(open(), 0), 8_000);
  clocks.bootId = "second";
  expectExpiry(lead(open(), 0), 500);
});
