// Checks the warning for each way in which entries can leave a log.

import { expect, test } from "vitest";
import { recordingLogger } from "../../base/testing/recording-logger.ts";
import { ManualClock } from "../../io/testing/manual-clock.ts";
import { MemoryDisk, systemError } from "../../io/testing/memory-disk.ts";
import { PodVolume } from "../../operations/statefulset/pod-volume.ts";
import { openMember } from "../member/open-member.ts";
import { MemberWorld, testOptions, turns } from "../member/testing/member-world.ts";
import { NoTransport } from "../peer/no-peers.ts";
import type { TransportHandler } from "../peer/types.ts";
import { LogStorage } from "../raft/log-storage.ts";
import { makeMessage } from "../raft/make-message.ts";
import { emptyConfState, MessageType } from "../raft/message.ts";
import { RaftLog } from "../raft/raft-log.ts";
import { MemoryDatabaseFiles } from "../storage/testing/memory-database-files.ts";
import { openWal } from "./testing/open-wal.ts";
import { Wal } from "./wal.ts";

const discarding = "discarding log entries";
const folder = "/data/member/wal";
const path = `${folder}/0000000000000000-0000000000000000.wal`;
const entry = (index: number, term: number, data = Buffer.alloc(0)) =>
  ({ index, term, type: 0, data }) as const;
const range = (first: number, last: number, firstTerm: number, lastTerm: number) => ({
  level: "warn",
  "first-index": first,
  "last-index": last,
  "first-term": firstTerm,
  "last-term": lastTerm,
});

async function diskWithLog(): Promise<MemoryDisk> {
  const disk = new MemoryDisk(1);
  const wal = await Wal.create({ folder, nodeId: 1n, clusterId: 2n }, { disk });
  await wal.append([entry(1, 3), entry(2, 3), entry(3, 4, Buffer.alloc(2000, 7))], undefined, true);
  await wal.close();
  return disk;
}

test("a torn write is reported once, with its place and the last good entry", async () => {
  const disk = await diskWithLog();
  const { logger, lines } = recordingLogger();
  const torn = Buffer.from(disk.bytesOf(path).fill(0, 512, 1024));
  for (let i = 0; i < 2; i++) await (await openWal({ folder }, { disk, logger })).wal.close();
  const offset = torn.findIndex((byte, at) => byte !== disk.bytesOf(path)[at]);
  const bytes = torn.lastIndexOf(7) + 1 - offset;
  expect(lines(discarding)).toMatchObject([
    { level: "warn", path, offset, bytes, "last-good-index": 2, "last-good-term": 3 },
  ]);
});

test("a follower reports the entries that a new leader overwrites, but not a repeated append", async () => {
  const { logger, lines } = recordingLogger();
  let peer: TransportHandler | undefined;
  const start = (handler: TransportHandler) => {
    peer = handler;
  };
  const other = { name: "other", peerUrls: ["http://other:2380"] };
  const member = await openMember(
    { ...testOptions, initialCluster: [...testOptions.initialCluster, other] },
    {
      logger,
      clock: new ManualClock(),
      disk: new MemoryDisk(1),
      databases: new MemoryDatabaseFiles(),
      lockFolder: async () => ({ release: async () => {} }),
      createTransport: () => Object.assign(new NoTransport(), { start }),
    },
  );
  await turns(5);
  const { replica } = member;
  const from = replica.members().find(({ ID }) => ID !== replica.memberId)?.ID ?? 0n;
  const append = async (term: number, entries: ReturnType<typeof entry>[]) => {
    const message = makeMessage(MessageType.app, replica.memberId);
    peer?.onMessages([{ ...message, from, term, index: 2, logTerm: 1, entries }]);
    await turns(5);
  };
  for (let i = 0; i < 2; i++) await append(3, [entry(3, 2), entry(4, 2), entry(5, 3)]);
  expect(lines(discarding)).toEqual([]);
  await append(4, [entry(3, 2), entry(4, 4)]);
  expect(lines(`${discarding} from 4 to 5: a new leader`)).toMatchObject([range(4, 5, 2, 3)]);
  await member.close();
});

test.each([
  ["conflicts with them", 3, 3, 1, true],
  ["is ahead of them in a later term", 9, 3, 1, true],
  ["is ahead of them in their own term", 9, 2, 1, false],
  ["is ahead of a log that is all committed", 9, 3, 4, false],
])(
  "a snapshot reports uncommitted entries only if in doubt: it %s",
  (_, index, term, commit, is) => {
    const storage = new LogStorage();
    storage.append([entry(1, 1), entry(2, 1), entry(3, 2), entry(4, 2)]);
    const reports: unknown[] = [];
    const log = new RaftLog(storage, 1000, (...report) => reports.push(report));
    log.commitTo(commit);
    log.restore({ metadata: { index, term, confState: emptyConfState }, data: Buffer.alloc(0) });
    const lost = { firstIndex: 2, lastIndex: 4, firstTerm: 1, lastTerm: 2 };
    expect(reports).toEqual(is ? [["snapshot", lost]] : []);
  },
);

test("a single member reports the entries that a full disk refused, at a limited rate", async () => {
  const world = new MemberWorld();
  const { logger, lines } = recordingLogger();
  world.logger = logger;
  const { appliedIndex, raftTerm } = await world.open();
  let refusals = 0;
  // The write that erases the refused one succeeds.
  world.disk.fault = (operation, at) =>
    operation === "write" && refusals++ % 2 === 0 ? systemError("ENOSPC", at) : undefined;
  for (let i = 0; i < 30; i++) await expect(world.put("a", "b")).rejects.toThrow("space");
  expect(lines(discarding)).toHaveLength(10);
  const next = appliedIndex + 1;
  expect(lines(discarding)[0]).toMatchObject(range(next, next, raftTerm, raftTerm));
  await world.close();
});

test("a pod reports the log of the member that it deletes, and nothing for an empty one", async () => {
  const disk = await diskWithLog();
  const { logger, lines } = recordingLogger();
  const volume = new PodVolume("/data", disk);
  await volume.discardMember(logger);
  await (await Wal.create({ folder, nodeId: 1n, clusterId: 2n }, { disk })).close();
  await volume.discardMember(logger);
  expect(lines(discarding)).toMatchObject([
    { path: "/data/member", "first-index": 1, "last-index": 3, "last-term": 4 },
  ]);
});

test("starts, restarts and released segments cause no warning", async () => {
  const world = new MemberWorld(1, { walSegmentBytes: 4096 });
  const { logger, lines } = recordingLogger();
  world.logger = logger;
  for (let round = 0; round < 2; round++) {
    await world.open();
    for (let i = 0; i < 10; i++) await world.put("a", "b".repeat(1000));
    await world.pass(300);
    await world.close();
  }
  expect(lines(discarding)).toEqual([]);
  expect(lines("removed a WAL segment")[0]).toMatchObject({ level: "info", path });
});
