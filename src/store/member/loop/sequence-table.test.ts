import { expect, test } from "vitest";
import {
  EntryPrefix,
  entryPrefixBytes,
  PrefixAt,
  Verdict,
  writePrefixTag,
} from "../../../wire/write-numbers.ts";
import { SequenceScreen } from "./sequence-screen.ts";
import { SequenceTable } from "./sequence-table.ts";

const mebibyte = 1024 * 1024;

function entryOf({ id = 1, number = 1, settled = 0, host = 0, index = 0, revision = 1 }) {
  const entry = Buffer.alloc(entryPrefixBytes);
  writePrefixTag(entry, entryPrefixBytes);
  entry.writeDoubleLE(id, PrefixAt.id);
  entry.writeDoubleLE(index, PrefixAt.since);
  entry.writeDoubleLE(revision, PrefixAt.since + 8);
  entry.writeUInt32LE(number, PrefixAt.number);
  entry.writeUInt32LE(settled, PrefixAt.settled);
  entry.writeUInt32LE(host, PrefixAt.host);
  return entry;
}

function open(index = 0, currentRevision = 1) {
  const table = new SequenceTable(
    {},
    { store: { currentRevision, heapBytes: 2 ** 32 }, appliedIndex: () => index },
  );
  table.reset();
  const apply = (entry: Buffer, replyBytes = 30) => {
    index++;
    table.onApplied(entry, undefined)?.reply(Buffer.allocUnsafe(replyBytes), 0, replyBytes);
  };
  const hasReply = (entry: Buffer) => {
    const prefix = new EntryPrefix();
    let isAnswered = false;
    prefix.read(entry);
    table.answer(prefix, { reply: () => (isAnswered = true), fail: () => {} });
    return isAnswered;
  };
  return { table, apply, hasReply };
}

test("a sequence keeps only the replies that its client may still need", () => {
  const { table, apply, hasReply } = open();
  for (let number = 1; number <= 10_000; number++)
    apply(entryOf({ number, settled: Math.max(0, number - 3) }));
  const kept = [9997, 9998, 10_000].map((number) => hasReply(entryOf({ number })));
  expect(kept).toEqual([false, true, true]);
  expect(table.bytes).toBeLessThan(3000);
});

test.each([
  ["large replies", (at: number) => entryOf({ id: 2, number: at }), mebibyte, 200],
  ["small replies", (at: number) => entryOf({ id: 2, number: at }), 30, 200_000],
  ["sequences on its host", (at: number) => entryOf({ id: 1 + at, host: 1 }), 30, 50_000],
])("a client with many %s evicts no other", (_, entryAt, replyBytes, count) => {
  const { table, apply, hasReply } = open();
  apply(entryOf({}));
  for (let at = 1; at <= count; at++) apply(entryAt(at), replyBytes);
  expect([hasReply(entryOf({})), hasReply(entryAt(count))]).toEqual([true, true]);
  expect(table.bytes).toBeLessThan(32.1 * mebibyte);
});

test("a sequence keeps the replies of a connection's largest burst", () => {
  const { apply, hasReply } = open();
  for (let number = 1; number <= 100_000; number++) apply(entryOf({ number }));
  expect(hasReply(entryOf({}))).toBe(true);
});

test("a late reply is given up if its client cancels, but not if the connection is lost", () => {
  const { table } = open();
  const call = { reply: () => {}, fail: () => {}, cancelled: true, isWithdrawn: false };
  const kept = table.onApplied(entryOf({}), call);
  expect(kept?.cancelled).toBe(false);
  call.isWithdrawn = true;
  expect(kept?.cancelled).toBe(true);
});

test("the table is bounded for any number of hosts", () => {
  const { table, apply, hasReply } = open();
  for (let id = 1; id <= 3000; id++) apply(entryOf({ id, host: id }), 100_000);
  expect(table.bytes).toBeLessThanOrEqual(64 * mebibyte);
  expect([1, 3000].map((id) => hasReply(entryOf({ id })))).toEqual([false, true]);
});

test.each([
  ["began before the backup, at an index that the new log has too", 5, 90, Verdict.forgotten],
  ["began at an index beyond the new log", 500, 100, Verdict.forgotten],
  ["began on the new log", 5, 100, Verdict.none],
])("a restored leader judges a sequence that %s", (_, index, revision, verdict) => {
  const { table } = open(3, 100);
  const raw = { term: 2, entriesAfter: () => [] };
  const screen = new SequenceScreen({ raw, sequences: table } as never);
  expect(screen.judge(entryOf({ index, revision }), 10)).toBe(verdict);
});
