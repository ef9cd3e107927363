// Checks the oracle's decisions, because an oracle that is too lenient would hide lost writes.

import { expect, it } from "vitest";
import { encodeReport } from "../../src/store/raft/doubt/inquiry.ts";
import { makeMessage } from "../../src/store/raft/make-message.ts";
import { MessageType } from "../../src/store/raft/message.ts";
import type { LogPosition } from "../../src/store/raft/raft-log.ts";
import { at, reportOf } from "../../src/store/raft/testing/evidence.ts";
import { CopyLedger, type Holdings } from "./copy-ledger.ts";

/** Term 2 has the entries 4 to 7, and one follower has acknowledged those up to 6. */
function createLedger() {
  const ledger = new CopyLedger();
  const entries = [4, 5, 6, 7].map((index) => ({ index, term: 2, type: 0, data: Buffer.alloc(0) }));
  ledger.noteMessage({ ...makeMessage(MessageType.app, 2n, 1n, 2), logTerm: 1, entries });
  ledger.noteMessage({ ...makeMessage(MessageType.appResp, 1n, 2n, 2), index: 6 });
  return ledger;
}

function disk(indexes: number[], more: Partial<Holdings> = {}, term = 2): Holdings {
  const entries = new Map(indexes.map((index) => [index, { term, followsGap: false }]));
  return { databaseIndex: 3, entries, term: 2, commit: 3, ...more };
}

it.each([
  ["only an unacknowledged entry is gone", [disk([4, 5, 6]), disk([])], "heals"],
  ["the gaps differ", [disk([4, 6]), disk([5])], "heals"],
  ["a database covers the gap", [disk([6]), disk([], { databaseIndex: 5 })], "heals"],
  ["a committed entry is gone", [disk([4, 6], { commit: 5 }), disk([4])], "mayWait"],
  ["every database is damaged", [disk([4, 5, 6], { databaseIndex: undefined })], "mayWait"],
  ["the last entry has left no trace", [disk([4, 5]), disk([4])], "mayLose"],
  ["only another term has that index", [disk([4, 5]), disk([6], {}, 1)], "mayLose"],
  ["no voter remembers the term", [disk([], { term: 1 })], "mayDiverge"],
])("judges a cluster in which %s", (_, voters, outlook) => {
  expect(createLedger().judge(voters)).toBe(outlook);
});

it("excuses a loss only after a warning, and never an assertion", () => {
  const ledger = createLedger();
  const excused = () =>
    ["progress", "equal state", "assertion"].filter((property) =>
      ledger.excuses({ property, text: "" }),
    );
  expect(excused()).toEqual([]);
  ledger.lowerTo("mayLose");
  ledger.lowerTo("heals");
  expect(excused()).toEqual(["progress"]);
  ledger.hasWarned = true;
  expect(excused()).toEqual(["progress", "equal state"]);
});

/** Members 1 and 2 have lost different entries at index 7, and member 3 has lost its log. */
function createBlockedLedger() {
  const ledger = createLedger();
  ledger.noteHoldings(1n, disk([7]));
  ledger.noteHoldings(2n, disk([7], {}, 3));
  report(ledger, 1n, at(6, 2), at(7, 2));
  report(ledger, 2n, at(6, 2), at(7, 3));
  report(ledger, 3n, at(3, 1));
  return ledger;
}

function report(ledger: CopyLedger, from: bigint, last: LogPosition, held = last): void {
  const message = makeMessage(MessageType.preVoteResp, (from % 3n) + 1n, from, 4);
  ledger.noteMessage({ ...message, ...encodeReport(reportOf({ last, held })) });
}

it("excuses only the wait of a majority that has lost different entries at one index", () => {
  const ledger = createBlockedLedger();
  expect(ledger.judge([disk([4, 5, 6]), disk([4, 5, 6]), disk([])])).toBe("heals");
  const properties = ["progress", "availability", "equal state"];
  expect(properties.filter((property) => ledger.excuses({ property, text: "" }))).toEqual([
    "progress",
  ]);
});

it.each<[string, (ledger: CopyLedger) => void]>([
  ["one of the entries has left no trace", (ledger) => report(ledger, 2n, at(6, 2))],
  ["a log still has one of them", (ledger) => report(ledger, 1n, at(7, 2))],
  ["two members have held the same one", (ledger) => ledger.noteHoldings(3n, disk([7]))],
  [
    "there is a leader",
    (ledger) => ledger.noteMessage(makeMessage(MessageType.heartbeat, 2n, 1n, 5)),
  ],
  [
    "a member reports an entry that it never held",
    (ledger) => {
      report(ledger, 2n, at(6, 2));
      report(ledger, 3n, at(3, 1), at(7, 2));
    },
  ],
])("does not excuse a wait for different entries if %s", (_, change) => {
  const ledger = createBlockedLedger();
  change(ledger);
  expect(ledger.excuses({ property: "progress", text: "" })).toBe(false);
});
