// Writes the files of a single member's data directory in the format of etcd 3.4.

import { mkdir, open, readFile, rm } from "node:fs/promises";
import { dirname, join } from "node:path";
import { encodeUint64 } from "../../../../base/bytes.ts";
import { updateCrc32c } from "../../../../base/encoding/crc32c.ts";
import { SlabAllocator } from "../../../../base/encoding/slab-allocator.ts";
import { systemDisk as disk } from "../../../../io/disk/disk.ts";
import { ConfChangeKind, encodeConfChange } from "../../../../wire/conf-change.ts";
import { PutRequest } from "../../../../wire/generated/rpc.ts";
import { memberJson } from "../../../../wire/member-json.ts";
import { BboltWriter } from "../../../storage/bbolt/bbolt-writer.ts";
import { Wal } from "../../../wal/wal.ts";
import { encodeCommand } from "../../apply/command.ts";
import { CommandField } from "../../apply/command-field.ts";

export const term = 2;
const member = { ID: 7n, name: "n1", peerURLs: ["http://127.0.0.1:2380"], clientURLs: [] };

/** Writes an etcd database without keys that has applied the log up to `index`. */
export async function writeDatabase(memberFolder: string, index: number): Promise<void> {
  const path = join(memberFolder, "snap/db");
  await rm(path, { force: true });
  await mkdir(dirname(path), { recursive: true });
  const writer = await BboltWriter.create({ disk, path });
  writer.bucket("members").add(Buffer.from("7"), Buffer.from(memberJson(member)));
  writer.bucket("meta").add(Buffer.from("consistent_index"), encodeUint64(index));
  await writer.finish();
}

/** Writes a log of six entries, the last of which puts the key "a". */
export async function writeLog(segment: string): Promise<void> {
  const folder = dirname(segment);
  const wal = await Wal.create({ folder, nodeId: 7n, clusterId: 8n }, { disk });
  const context = Buffer.from(memberJson(member));
  const put = PutRequest.encode(
    PutRequest.fromPartial({ key: Buffer.from("a"), value: Buffer.from("b") }),
  ).finish();
  const entries = [
    // Entry type 1 is a configuration change.
    { type: 1, data: encodeConfChange({ type: ConfChangeKind.addNode, nodeId: 7n, context }) },
    { type: 0, data: Buffer.alloc(0) },
    { type: 0, data: v2Request("PUT", "/0/version", "3.4.0") },
    { type: 0, data: v2Request("QGET", "", "") },
    { type: 0, data: v2Request("PUT", "/0/members/7/attributes", '{"name":"n1"}') },
    {
      type: 0,
      data: encodeCommand(CommandField.put, 1, 1, put, 0, put.length, new SlabAllocator()),
    },
  ].map((entry, i) => ({ ...entry, index: i + 1, term: i === 0 ? 1 : term }));
  await wal.append(entries, { term, vote: 7n, commit: entries.length }, true);
  await wal.close();
  await noteSnapshot(segment, 3);
}

/** Encodes { ID: 5, Method, Path, Val, Dir: false } as etcd 3.4 logs it, without a wrapper. */
function v2Request(method: string, path: string, value: string): Buffer {
  const field = (number: number, text: string) =>
    Buffer.concat([Buffer.from([number * 8 + 2, text.length]), Buffer.from(text)]);
  const head = Buffer.from([8, 5]);
  const texts = [field(2, method), field(3, path), field(4, value)];
  return Buffer.concat([head, ...texts, Buffer.from([0x28, 0])]);
}

/**
 * Appends a snapshot record { index, term } to the WAL, without the ConfState that etcd 3.5 and
 * later include.
 */
async function noteSnapshot(segment: string, index: number): Promise<void> {
  const log = await readFile(segment);
  let end = 0;
  let crc = 0;
  for (let size = log.readUInt32LE(0); size > 0; size = log.readUInt32LE(end)) {
    // The checksum follows the two bytes of the record type and its own tag.
    crc = readVarint(log, end + 8 + 3);
    end += 8 + Math.ceil(size / 8) * 8;
  }
  const data = Buffer.from([8, index, 16, term]);
  crc = updateCrc32c(crc, data, 0, data.length);
  const record = Buffer.from([8, 5, 16, ...varint(crc), 0x1a, data.length, ...data]);
  const padding = (8 - (record.length % 8)) % 8;
  const head = Buffer.alloc(8);
  head[0] = record.length;
  if (padding > 0) head[7] = 0x80 | padding;
  const file = await open(segment, "r+");
  await file.write(Buffer.concat([head, record]), 0, head.length + record.length, end);
  await file.close();
}

function readVarint(bytes: Buffer, start: number): number {
  let value = 0;
  for (let at = start, unit = 1; ; at++, unit *= 128) {
    const byte = bytes[at] as number;
    value += (byte & 127) * unit;
    if (byte < 128) return value;
  }
}

function varint(value: number): number[] {
  return value < 128 ? [value] : [128 + (value % 128), ...varint(Math.floor(value / 128))];
}
