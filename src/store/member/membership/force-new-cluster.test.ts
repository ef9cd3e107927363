// Starts a real member with --force-new-cluster on logs that a lost cluster could have left.

import { expect, test } from "vitest";
import { scaled } from "../../../../test/support/length.ts";
import { SlabAllocator } from "../../../base/encoding/slab-allocator.ts";
import { recordingLogger } from "../../../base/testing/recording-logger.ts";
import { ConfChangeKind, encodeConfChange } from "../../../wire/conf-change.ts";
import { ConfChangeType, ConfChangeV2 } from "../../../wire/generated/raft.ts";
import { memberJson, promotionJson } from "../../../wire/member-json.ts";
import { emptyConfState } from "../../raft/message.ts";
import { EntryType, type Proposal } from "../../raft/types.ts";
import { listSegments } from "../../wal/recover.ts";
import { Wal } from "../../wal/wal.ts";
import { encodeCommand } from "../apply/command.ts";
import type { MemberOptions } from "../replica/member-options.ts";
import { MemberWorld, putCommand } from "../testing/member-world.ts";
import { NotVoterError } from "./force-new-cluster.ts";

const self = 2n;

function put(key: string): Proposal {
  const [field, message] = putCommand(key, "v".repeat(700));
  const data = encodeCommand(field, 1, 1, message, 0, message.length, new SlabAllocator());
  return { type: EntryType.normal, data };
}

function change(type: ConfChangeKind, nodeId: bigint, json = ""): Proposal {
  const data = encodeConfChange({ type, nodeId, context: Buffer.from(json) });
  return { type: EntryType.confChange, data };
}

const add = (ID: bigint, url = `http://m${ID}:2380`) =>
  change(ConfChangeKind.addNode, ID, memberJson({ ID, peerURLs: [url] }));
const addLearner = (ID: bigint) =>
  change(
    ConfChangeKind.addLearnerNode,
    ID,
    memberJson({ ID, peerURLs: [`http://m${ID}:2380`], isLearner: true }),
  );
const promote = (id: bigint) => change(ConfChangeKind.addNode, id, promotionJson(id));
const remove = (id: bigint) => change(ConfChangeKind.removeNode, id);

/** Enters a joint configuration in which `added` takes the place of `removed`. */
function swap(removed: bigint, added: bigint): Proposal {
  const changes = [
    { type: ConfChangeType.ConfChangeRemoveNode, nodeId: removed },
    { type: ConfChangeType.ConfChangeAddNode, nodeId: added },
  ];
  const data = ConfChangeV2.encode(ConfChangeV2.fromPartial({ changes })).finish();
  return { type: EntryType.confChangeV2, data };
}
const leaveJoint: Proposal = { type: EntryType.confChangeV2, data: new Uint8Array(0) };

const three = [add(1n), add(self), add(3n)];

/** Writes a log whose recorded commit index covers `committed`. `tail` follows in a later term. */
async function survivor(
  committed: readonly Proposal[],
  tail: readonly Proposal[],
  options: Partial<MemberOptions> = {},
  seed = 1,
) {
  const world = new MemberWorld(seed, { forceNewCluster: true, ...options });
  const { logger, lines } = recordingLogger();
  world.logger = logger;
  const ids = { folder: "/data/member/wal", nodeId: self, clusterId: 9n };
  const wal = await Wal.create(ids, { disk: world.disk });
  const entries = [...committed, ...tail].map((one, at) => ({
    ...one,
    index: at + 1,
    term: at < committed.length ? 2 : 5,
  }));
  // The hard state of the later term is missing, as after a torn write.
  await wal.append(entries, { term: 2, vote: 1n, commit: committed.length }, true);
  await wal.close();
  return { world, discarded: () => lines("discarding log entries") };
}

/** Opens the member, and checks that it leads alone, accepts a write and holds `keys`. */
async function expectAlone(world: MemberWorld, keys: readonly string[]): Promise<void> {
  const replica = await world.open();
  for (let ms = 0; !replica.isLeader && ms < 3000; ms += 100) await world.pass(100);
  expect(replica.isLeader).toBe(true);
  await world.delete("missing");
  expect(replica.members().map(({ ID }) => ID)).toEqual([self]);
  expect(replica.raftStatus().confState).toEqual({ ...emptyConfState, voters: [self] });
  expect(world.all().map(({ key }) => key)).toEqual(keys);
}

test.each<[string, Proposal[], Proposal[], number[]]>([
  ["only writes", three, [], []],
  ["a single member's writes", [add(self)], [], []],
  ["a new voter", [add(self)], [add(4n)], []],
  ["a learner and its promotion", three, [addLearner(4n), promote(4n)], []],
  ["the survivor's promotion", [add(1n), addLearner(self)], [promote(self)], []],
  ["another member's removal", three, [remove(1n)], []],
  ["refused changes", three, [add(4n, "http://m1:2380"), promote(5n), remove(6n)], []],
  ["the survivor's removal", three, [remove(self), remove(1n), remove(3n)], [5]],
  ["a joint configuration", three, [swap(1n, 4n)], []],
  ["a joint configuration without the survivor", three, [swap(self, 4n), leaveJoint], [5, 6]],
  ["writes after a committed joint configuration", [...three, swap(self, 4n)], [], []],
  ["writes before the survivor was added", [add(1n, "http://localhost:2380")], [], []],
])("keeps every write in an uncommitted tail with %s", async (_, committed, changes, dropped) => {
  const { world, discarded } = await survivor(committed, [put("a"), ...changes, put("b")]);
  await expectAlone(world, ["a", "b"]);
  // The flag is still set at the second start.
  await world.put("c", "v");
  await world.crash();
  await expectAlone(world, ["a", "b", "c"]);
  await world.close();
  expect(discarded()).toMatchObject(
    dropped.map((index) => ({ "first-index": index, "last-index": index, "first-term": 5 })),
  );
});

test.each<[string, Proposal[], Partial<MemberOptions>]>([
  ["a learner", [add(1n), addLearner(self)], {}],
  ["a member whose removal is committed", [...three, remove(self)], {}],
  ["a member that was never added, if a voter is required", [add(1n)], { forcesOnlyVoter: true }],
])("refuses %s and leaves its log unchanged", async (_, committed, options) => {
  const { world } = await survivor(committed, [put("a")], options);
  const segment = "/data/member/wal/0000000000000000-0000000000000000.wal";
  const before = Buffer.from(world.disk.bytesOf(segment));
  await expect(world.open()).rejects.toThrow(NotVoterError);
  expect(await listSegments(world.disk, "/data/member/wal")).toHaveLength(1);
  expect(world.disk.bytesOf(segment).equals(before)).toBe(true);
});

test("promotes a learner if that is requested, and keeps its writes", async () => {
  const options = { promotesLearner: true };
  const { world } = await survivor([add(1n), addLearner(self)], [put("a")], options);
  await expectAlone(world, ["a"]);
  await world.close();
});

test("loses no write if the power fails during the forced start", async () => {
  const keys = [..."abcdef"];
  for (let seed = 0; seed < scaled(24); seed++) {
    const { world } = await survivor(three, [remove(self), ...keys.map(put)], {}, seed);
    world.disk.writesUntilCrash = seed % 3;
    await world.open().catch(() => {});
    expect(world.disk.crashed).toBe(true);
    await world.crash();
    await expectAlone(world, keys);
    await world.close();
  }
});
