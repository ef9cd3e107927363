// Tests the pledges across leaders and databases of etcd and earlier releases, which the simulator
// does not run.

import { expect, test } from "vitest";
import { runSteps } from "../../base/async/steps.ts";
import { TxnRequest } from "../../wire/generated/rpc.ts";
import { Store } from "../mvcc/store.ts";
import { MemoryBackend } from "../storage/memory-backend.ts";
import { encodeLeaseId, withoutDeadline } from "./lease.ts";
import { encodeLimitedPledge, pledgeInTxn } from "./lease-pledge.ts";
import { Lessor } from "./lessor.ts";

/** A member that has led term 1, and has granted lease 1 for 10 s and lease 2 for 100 s at time 0. */
class Member {
  term = 0;
  isStandalone = false;
  readonly #store = Store.open({}, { backend: new MemoryBackend() });
  lessor = this.#open();

  constructor() {
    this.lead(0);
    this.lessor.grant(1n, 10, 0);
    this.lessor.grant(2n, 100, 0);
  }

  follow(nowMs: number): void {
    this.lessor.demote();
    runSteps(this.lessor.beginTerm(nowMs));
    this.term++;
  }

  /** Leads the next term, and returns the remaining TTLs. */
  lead(nowMs: number, isRuledOut = true) {
    const { lessor } = this;
    this.follow(nowMs);
    lessor.promote(nowMs);
    lessor.settle(isRuledOut, nowMs);
    for (let due = lessor.duePledge(nowMs); due; due = lessor.duePledge(nowMs)) {
      if (due === "full") lessor.pledge();
      else runSteps(lessor.pledgeLimited(due, nowMs));
    }
    return [1n, 2n].map((id) => lessor.timeToLive(id, nowMs)?.ttl);
  }

  async restart(): Promise<void> {
    await this.#store.flush(this.term);
    this.lessor = this.#open();
  }

  /** Replaces the rows of the leases with those that etcd or a backup would have. */
  async loseDeadlines(): Promise<void> {
    await this.#store.flush(this.term);
    for (const key of [1n, 2n].map(encodeLeaseId)) {
      const row = this.#store.backend.get("lease", key) as Buffer;
      this.#store.stage("lease", key, withoutDeadline(row));
    }
    await this.restart();
  }

  #open(): Lessor {
    const lessor = new Lessor(
      { minTtlSeconds: 1 },
      {
        rows: this.#store,
        backend: this.#store.backend,
        readClocks: () => ({ memberId: 1n, nowMs: 0, wallMs: 0, uptimeMs: 0 }),
        isStandalone: () => this.isStandalone,
      },
    );
    lessor.appliedTerm = () => this.term;
    return lessor;
  }
}

const spending = { firstTerm: 2, lastTerm: 2, spendsReserves: true };

test("other programs read a limited pledge as an empty transaction, and no write passes for one", () => {
  const { lessor } = new Member();
  const pledge = lessor.stamp(encodeLimitedPledge(spending));
  expect(TxnRequest.decode(pledge)).toEqual({ compare: [], success: [], failure: [] });
  const write = lessor.stamp(
    Buffer.concat([encodeLimitedPledge(spending), Buffer.of(0x12, 2, 0x12, 0)]),
  );
  expect([pledge, write].map((txn) => pledgeInTxn(txn, 0, txn.length))).toEqual([
    spending,
    undefined,
  ]);
});

test("a short lease has one reserve after its grant, and two after a logged renewal", async () => {
  const member = new Member();
  expect([1n, 2n].map((id) => member.lessor.mayRenewFromMemory(id))).toEqual([true, false]);
  expect(member.lead(4000, false)).toEqual([10, 96]);
  await member.restart();
  expect(member.lead(8000, false)).toEqual([6, 92]);
  expect(member.lessor.mayRenewFromMemory(1n)).toBe(false);
  member.lessor.checkpoint(1n, 0, 8000);
  await member.restart();
  expect(member.lead(12_000, false)).toEqual([10, 88]);
  await member.restart();
  expect(member.lead(16_000, false)).toEqual([10, 84]);
  expect(member.lead(20_000, false)).toEqual([6, 80]);
});

test("a second copy of a pledge spends no reserve", () => {
  const member = new Member();
  member.lead(4000, false);
  member.lessor.checkpoint(1n, 0, 5000);
  runSteps(member.lessor.pledgeLimited(spending, 6000));
  expect(member.lessor.mayRenewFromMemory(1n)).toBe(true);
});

test("a pledge leaves an unknown deadline unknown, until the next term restarts the TTL", async () => {
  const member = new Member();
  member.follow(4000);
  await member.loseDeadlines();
  runSteps(member.lessor.pledgeLimited(spending, 5000));
  await member.restart();
  expect(member.lead(9000)).toEqual([10, 100]);
});

test("the full pledge of an earlier release does not close an open term", () => {
  const member = new Member();
  member.follow(4000);
  member.lessor.pledge();
  expect(member.lead(5000)).toEqual([10, 100]);
});

test("a limited pledge does not cover the terms that an earlier release has applied since", async () => {
  const member = new Member();
  member.term += 2;
  await member.restart();
  expect(member.lead(5000)).toEqual([10, 100]);
});

test("a standalone member honors an earlier server's renewals, and makes none from memory", () => {
  const member = new Member();
  member.isStandalone = true;
  expect(member.lead(4000, false)).toEqual([10, 96]);
  member.lessor.checkpoint(1n, 0, 4000);
  expect(member.lessor.mayRenewFromMemory(1n)).toBe(false);
  member.lead(20_000, false);
  expect(member.lessor.expired(20_000, 10)).toEqual([1n]);
});
