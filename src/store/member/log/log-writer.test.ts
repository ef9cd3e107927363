import { expect, test } from "vitest";
import { ManualClock } from "../../../io/testing/manual-clock.ts";
import type { Message } from "../../raft/message.ts";
import { WalFullError } from "../../wal/errors.ts";
import { MemoryLog } from "./log.ts";
import { LogWriter } from "./log-writer.ts";

const state = { term: 1, vote: 0n, commit: 0 };
const turns = () => new Promise((resolve) => setTimeout(resolve, 5));

function snapshotMessage(index: number): Message {
  return {
    ...state,
    entries: [],
    snapshot: { metadata: { index, term: 1 }, data: new Uint8Array(0) },
  } as unknown as Message;
}

test("installs only the last of the snapshots that a full disk delayed, and only once", async () => {
  const clock = new ManualClock();
  const installed: (number | undefined)[] = [];
  const written: (number | undefined)[] = [];
  let isFull = true;
  const writer = new LogWriter(new MemoryLog(), state, clock, {
    onWritten: (message) => void written.push(message.snapshot?.metadata.index),
    onBatchWritten: () => {},
    installSnapshot: async (snapshot) => {
      if (isFull) throw new WalFullError("log", undefined);
      installed.push(snapshot.metadata.index);
    },
    onRefused: () => false,
    onFailed: (error) => {
      throw error;
    },
  });
  writer.add(snapshotMessage(161));
  await turns();
  writer.add(snapshotMessage(200));
  isFull = false;
  clock.advance(1000);
  await turns();
  expect(installed).toEqual([200]);
  expect(written).toEqual([161, 200]);
});
