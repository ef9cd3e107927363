// Bugs in the numbering of clients' writes. Each removes one step of the argument in
// docs/internals/exactly-once.md, and sim/client/exactly-once.test.ts must notice it.

import { SequencedWrite } from "../../src/client/connection/write-sequence.ts";
import { Proposals } from "../../src/store/member/loop/proposals.ts";
import { SequenceScreen } from "../../src/store/member/loop/sequence-screen.ts";
import { SequenceTable } from "../../src/store/member/loop/sequence-table.ts";
import { RawNode } from "../../src/store/raft/raw-node.ts";
import { LastApplied } from "../../src/store/wal/last-applied.ts";
import { PrefixAt, Verdict } from "../../src/wire/write-numbers.ts";
import { replaceGetter, replaceMethod } from "./patch.ts";

/** Each function plants a bug, and returns a function that removes it. */
export const sequenceBugs = {
  "the leader appends duplicates": () => ignoreVerdict(Verdict.duplicate),
  "the leader ignores gaps": () => ignoreVerdict(Verdict.gap),
  "a new leader does not read its log": () =>
    replaceMethod(RawNode, "entriesAfter", () => () => []),
  "the leader ignores the horizon": () => replaceMethod(SequenceTable, "covers", () => () => true),
  "a snapshot keeps the table": () => {
    const opened = new WeakSet<SequenceTable>();
    return replaceMethod(
      SequenceTable,
      "reset",
      (reset) =>
        function (this: SequenceTable, entries) {
          if (!opened.has(this)) reset.call(this, entries);
          opened.add(this);
        },
    );
  },
  "a starting member ignores its WAL": () => replaceGetter(LastApplied, "entries", () => []),
  "a follower forwards numbers to an older leader": () =>
    replaceMethod(Proposals, "refuseNumbered", () => () => {}),
  "the client repeats a write on an older member": () =>
    replaceMethod(
      SequencedWrite,
      "admit",
      (admit) =>
        function (this: SequencedWrite, announcement) {
          return announcement && admit.call(this, announcement);
        },
    ),
  "the client names no predecessor": () =>
    replaceMethod(
      SequencedWrite,
      "stamp",
      (stamp) =>
        function (this: SequencedWrite, ...request) {
          return stamp.apply(this, request)?.fill(0, PrefixAt.after, PrefixAt.settled);
        },
    ),
} as const satisfies Record<string, () => () => void>;

function ignoreVerdict(ignored: Verdict): () => void {
  return replaceMethod(
    SequenceScreen,
    "judge",
    (judge) =>
      function (this: SequenceScreen, data, index) {
        const verdict = judge.call(this, data, index);
        return verdict === ignored ? Verdict.none : verdict;
      },
  );
}
