import fc from "fast-check";
import { expect, it } from "vitest";
import { scaled } from "../../../../test/support/length.ts";
import { Counter } from "../../../base/metrics/instruments.ts";
import { EtcdErrors } from "../../../wire/errors.ts";
import { CommandView } from "../apply/command.ts";
import { RequestIds } from "../apply/request-id.ts";
import { Proposals, type Proposer } from "./proposals.ts";

const limits = { maxRequestBytes: 1000, maxPendingProposals: 10_000, maxPendingBytes: 1000 };
const newProposer = (): Proposer => ({ reply() {}, fail() {} });

function setUp(wallMs = 0) {
  const ids = new RequestIds(7n, wallMs);
  const clock = { nowMs: 0, now: () => clock.nowMs };
  const proposals = new Proposals(limits, { ids, clock, failed: new Counter() });
  const waiting = (maxBytes?: number) =>
    proposals.peek(maxBytes).map(({ data }) => new CommandView().read(data).idCounter);
  const add = (proposer?: Proposer) => proposals.addCommand(4, proposer, Buffer.alloc(80), 0, 80);
  return { ids, clock, proposals, add, waiting };
}

it("drops a leader's internal proposals but keeps those with a proposer", () => {
  const { proposals, add, waiting } = setUp();
  for (const proposer of [newProposer(), undefined, newProposer()]) add(proposer);
  proposals.dropLeaderProposals();
  expect(waiting()).toEqual([1, 3]);
  expect(proposals.pending).toBe(2);
});

it("offers the proposals that fit, at least one, and none that has timed out", () => {
  const { proposals, clock, add, waiting } = setUp();
  for (; clock.nowMs < 4; clock.nowMs++) add(newProposer());
  expect([waiting(1), waiting(200), waiting(1000)]).toEqual([[1], [1, 2], [1, 2, 3, 4]]);
  proposals.dequeue(1);
  proposals.failOlderThan(1, () => EtcdErrors.timeout);
  expect(waiting()).toEqual([3, 4]);
});

it("fails as unsent only the proposals that are queued or known to be lost", () => {
  const { proposals, add } = setUp();
  const failed: string[] = [];
  for (const name of ["plain", "sent", "queued"])
    add({ reply() {}, fail: () => failed.push(name) });
  proposals.dequeue(1);
  proposals.markSent(1);
  proposals.failUnsent(() => true, EtcdErrors.noLeader);
  expect(failed).toEqual(["queued"]);
  proposals.requeueSent();
  proposals.failUnsent(() => true, EtcdErrors.noLeader);
  expect(failed).toEqual(["queued", "sent"]);
  expect(proposals).toMatchObject({ pending: 1, waiting: 0, sent: 0 });
});

it("repeats neither a membership change nor a write that is cancelled while it waits", () => {
  const { proposals, add, waiting } = setUp();
  const impatient = { ...newProposer(), cancelled: false };
  proposals.addConfChange({ type: 1, nodeId: 2n }, newProposer());
  add(impatient);
  add(newProposer());
  proposals.markSent(3);
  proposals.requeueSent();
  expect(waiting()).toEqual([2, 3]);
  impatient.cancelled = true;
  proposals.dropWithdrawn();
  expect([waiting(), proposals.pending]).toEqual([[3], 1]);
});

it("notifies each proposer once for any order of results, even when the ids wrap around", () => {
  const step = fc.tuple(fc.constantFrom("add", "add", "first", "any", "old"), fc.nat(40));
  const steps = fc.array(step, { minLength: 50, maxLength: 200 });
  const property = fc.property(fc.constantFrom(0, 2 ** 40 - 1), steps, (wallMs, all) => {
    const { ids, clock, proposals, add, waiting } = setUp(wallMs);
    const model = new Map<number, { proposer: Proposer; startedMs: number }>();
    const addOne = () => {
      const proposer = { reply() {}, fail: () => expect(model.delete(counter)).toBe(true) };
      add(proposer);
      const counter: number = waiting()[0] as number;
      model.set(counter, { proposer, startedMs: clock.nowMs++ });
      proposals.dequeue(1);
    };
    const take = (counter: number) => {
      expect(proposals.take(8, counter)).toBeUndefined();
      expect(proposals.take(7, counter)).toBe(model.get(counter)?.proposer);
      expect(proposals.take(7, counter)).toBeUndefined();
      model.delete(counter);
    };
    for (const [what, n] of all) {
      if (what === "add") Array.from({ length: n }, addOne);
      else if (what === "first") [...model.keys()].slice(0, n).forEach(take);
      else if (what === "any") take([...model.keys()][n] ?? ids.next());
      else {
        const limitMs = clock.nowMs - 4 * n;
        const young = [...model].filter(([, { startedMs }]) => startedMs > limitMs);
        proposals.failOlderThan(limitMs, () => EtcdErrors.timeout);
        expect([...model]).toEqual(young);
      }
      expect([proposals.pending, proposals.hasCapacity]).toEqual([model.size, model.size <= 10]);
    }
  });
  fc.assert(property, { seed: 7, numRuns: scaled(20) });
});
