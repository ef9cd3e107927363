// Tests which answers confirm which reads, and how many rounds are sent.

import { expect, test } from "vitest";
import { EtcdErrors } from "../../../wire/errors.ts";
import { RequestIds } from "../apply/request-id.ts";
import { MemberMetrics } from "../metrics/member-metrics.ts";
import { ReadRounds } from "./read-rounds.ts";

function open() {
  const metrics = new MemberMetrics();
  const reads = new ReadRounds(10_000, new RequestIds(1n, 0), metrics);
  const results: string[] = [];
  const read = (name: string, nowMs: number) => {
    const reader = {
      onReadable: () => results.push(name),
      fail: () => results.push(`${name} failed`),
    };
    reads.add(reader, nowMs);
    return { reader, context: reads.nextRequest(nowMs) };
  };
  const answer = (context: Uint8Array | undefined) => {
    reads.confirm(context as Uint8Array, 1);
    reads.release(1);
    return results.splice(0);
  };
  return { metrics, reads, results, read, answer };
}

test("an answer confirms its own round and earlier ones, but no later read", () => {
  const { read, answer } = open();
  const [a, b, c] = [read("a", 0), read("b", 10), read("c", 20), read("queued", 21)];
  expect(answer(b.context)).toEqual(["a", "b"]);
  expect([...answer(a.context), ...answer(b.context)]).toEqual([]);
  expect(answer(c.context)).toEqual(["c"]);
});

test.each([0, 1, 2])("the answer to attempt %i serves a read that was retried twice", (attempt) => {
  const { reads, read, answer } = open();
  const contexts = [read("a", 0).context];
  expect(reads.nextRequest(499)).toBeUndefined();
  contexts.push(reads.nextRequest(500));
  reads.restart();
  contexts.push(reads.nextRequest(501));
  expect(new Set(contexts.map((context) => context?.join())).size).toBe(3);
  expect(answer(contexts[attempt])).toEqual(["a"]);
  expect([reads.waiting, reads.nextRequest(5000)]).toEqual([0, undefined]);
});

test("rounds do not overlap while answers arrive quickly", () => {
  const { reads, read, answer } = open();
  const { context } = read("a", 0);
  expect([read("b", 1).context, read("c", 3).context]).toEqual([undefined, undefined]);
  answer(context);
  expect(answer(reads.nextRequest(3))).toEqual(["b", "c"]);
});

test("sends a bounded number of rounds to a silent leader, and none after the reads time out", () => {
  const { reads, read, metrics } = open();
  let rounds = 0;
  for (let nowMs = 0; nowMs < 7000; nowMs++) if (read("a", nowMs).context) rounds++;
  expect(rounds).toBeLessThanOrEqual(56);
  expect(metrics.repeatedReadRounds.value).toBe(11);
  reads.failWhere(() => true, EtcdErrors.timeout);
  expect([reads.lastRound, reads.nextRequest(9000)]).toEqual([undefined, undefined]);
});

test("fails only the chosen reads, whether confirmed, in flight or queued", () => {
  const { reads, read, answer, results } = open();
  const [a, b, c] = [read("a", 0), read("b", 10), read("c", 20), read("d", 21)];
  reads.confirm(a.context as Uint8Array, 1);
  reads.failWhere((reader) => reader !== b.reader, EtcdErrors.timeout);
  expect(results.splice(0)).toEqual(["a failed", "c failed", "d failed"]);
  expect([reads.waiting, reads.oldestMs]).toEqual([1, 10]);
  expect(answer(c.context)).toEqual(["b"]);
});

test("keeps a read that a failed reader adds", () => {
  const { reads, answer, results } = open();
  const again = { onReadable: () => results.push("again"), fail() {} };
  reads.add({ onReadable() {}, fail: () => reads.add(again, 1) }, 0);
  reads.timeOut({ nowMs: 7000, timeoutMs: 7000, sparesConfirmed: false }, () => EtcdErrors.timeout);
  expect(answer(reads.nextRequest(1))).toEqual(["again"]);
});
