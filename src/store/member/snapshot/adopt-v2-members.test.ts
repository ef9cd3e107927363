// Builds what `etcdctl snapshot restore` of etcd 3.4 leaves: a database with the old cluster's members,
// and the new ones only in the .snap file and the log.

import { expect, test } from "vitest";
import { encodeUint64, latin1Bytes } from "../../../base/bytes.ts";
import { updateCrc32c } from "../../../base/encoding/crc32c.ts";
import { writeTextFile } from "../../../io/disk/text-file.ts";
import { ConfChangeKind, encodeConfChange } from "../../../wire/conf-change.ts";
import { Snapshot, SnapshotFile } from "../../../wire/generated/raft.ts";
import { memberJson } from "../../../wire/member-json.ts";
import { BboltWriter } from "../../storage/bbolt/bbolt-writer.ts";
import { Wal } from "../../wal/wal.ts";
import { MetaKey } from "../apply/state-machine.ts";
import { confStateOf, encodeConfState } from "../membership/conf-state.ts";
import { Membership } from "../membership/membership.ts";
import { encodeV2Store } from "../membership/v2-store.ts";
import { openState } from "../open-state.ts";
import { MemberWorld } from "../testing/member-world.ts";

const memberOf = (ID: bigint, clientURLs: string[] = []) => {
  return { ID, name: `m${ID}`, peerURLs: [`http://m${ID}:2380`], clientURLs, isLearner: false };
};

/** The restore adds member 1, and the log then adds member 2. The database has applied `index`. */
async function takeOver(index: number, stored: bigint[], version = "3.4.0") {
  const { disk, databases, clock, options } = new MemberWorld();
  await disk.makeFolder("/data/member/snap");
  const writer = await BboltWriter.create({ disk, path: "/data/member/snap/db" });
  writer.bucket("cluster").add(Buffer.from("clusterVersion"), Buffer.from(version));
  const members = writer.bucket("members");
  for (const id of stored)
    members.add(Buffer.from(`${id}`), Buffer.from(memberJson(memberOf(id, ["http://client"]))));
  const meta = writer.bucket("meta");
  meta.add(Buffer.from("consistent_index"), encodeUint64(index));
  meta.add(Buffer.from("term"), encodeUint64(index === 1 ? 9 : 2));
  await writer.finish();

  const restored = new Membership(undefined);
  restored.restore({ members: [memberOf(1n)], removed: [] });
  const metadata = { index: 1, term: 1 };
  const data = Snapshot.encode({ data: encodeV2Store(restored), metadata }).finish();
  const file = SnapshotFile.encode({ crc: updateCrc32c(0, data, 0, data.length), data }).finish();
  await writeTextFile(disk, "/data/member/snap/0000000000000001-0000000000000001.snap", file);

  const wal = await Wal.create({ folder: "/data/member/wal", nodeId: 1n, clusterId: 8n }, { disk });
  const entries = [1, 2].map((at) => {
    const context = Buffer.from(memberJson(memberOf(BigInt(at))));
    const change = { type: ConfChangeKind.addNode, nodeId: BigInt(at), context };
    return { index: at, term: at, type: 1, data: encodeConfChange(change) };
  });
  await wal.append(entries, { term: 2, vote: 1n, commit: 2 }, true);
  await wal.saveSnapshot({ ...metadata, confState: encodeConfState(confStateOf(restored.list())) });
  await wal.close();

  const { store, log } = await openState(options, { disk, databases, clock });
  const found = new Membership(store.backend.get("meta", latin1Bytes(MetaKey.members))).list();
  await log.close();
  await store.close();
  return found;
}

test("a directory that was just restored has only the new members, whatever its term", async () => {
  expect(await takeOver(1, [7n, 8n], "3.7.0")).toEqual([memberOf(1n)]);
});

test("a directory that etcd has served since keeps later members and their addresses", async () => {
  const expected = [1n, 2n].map((id) => memberOf(id, ["http://client"]));
  expect(await takeOver(2, [1n, 2n, 7n, 8n])).toEqual(expected);
});

test("from 3.6 on, etcd trusts the database", async () => {
  expect(await takeOver(2, [1n, 2n, 7n], "3.6.0")).toHaveLength(3);
});
