// The schema of etcd's database file: the names of its buckets and metadata rows, and the encodings
// of numbers, revisions, the Raft configuration and member keys. The output is byte-identical to
// that of etcd 3.7.

import { readUint64, writeUint64 } from "../../../base/bytes.ts";
import { parseJsonObject } from "../../../base/encoding/try-parse-json.ts";
import { Status, StatusError } from "../../../base/status.ts";
import type { ConfState } from "../../raft/message.ts";

export const Bucket = {
  key: "key",
  meta: "meta",
  lease: "lease",
  alarm: "alarm",
  cluster: "cluster",
  members: "members",
  membersRemoved: "members_removed",
  auth: "auth",
  authUsers: "authUsers",
  authRoles: "authRoles",
} as const;

/** Buckets whose rows are copied unchanged to and from the tables of the same name. */
export const authTables = ["auth", "authUsers", "authRoles"] as const;

export const MetaRow = {
  consistentIndex: "consistent_index",
  /** Portal's own row: the consistent index at which a stopping member wrote the file. etcd ignores it. */
  stopIndex: "portal_stop_index",
  term: "term",
  confState: "confState",
  storageVersion: "storageVersion",
  finishedCompaction: "finishedCompactRev",
  scheduledCompaction: "scheduledCompactRev",
} as const;

export const ClusterRow = { version: "clusterVersion", downgrade: "downgrade" } as const;

const revisionBytes = 17;
const underscore = 0x5f;

export function decodeNumber(bytes: Buffer, row: string): number {
  if (bytes.length !== 8 || bytes.readUInt32BE(0) >= 0x20_0000) throw damagedRow(row);
  return readUint64(bytes, 0);
}

/** Encodes a main revision in the 17-byte format of etcd's revision keys and compaction rows. */
export function encodeRevision(main: number): Buffer {
  const bytes = Buffer.alloc(revisionBytes);
  writeUint64(bytes, 0, main);
  bytes[8] = underscore;
  return bytes;
}

/**
 * Returns the revision of a key in the `key` bucket, or 0 if there is no key. Values above 2^53 are
 * rounded, so the caller must check the range.
 */
export function revisionOfKey(key: Buffer | undefined): number {
  return key !== undefined && key.length >= 8 ? Number(key.readBigUInt64BE(0)) : 0;
}

export function decodeRevision(bytes: Buffer, row: string): number {
  const isWhole = bytes.length >= revisionBytes && bytes[8] === underscore;
  if (!isWhole || bytes.readUInt32BE(0) >= 0x20_0000) throw damagedRow(row);
  return readUint64(bytes, 0);
}

/**
 * Formats a raftpb.ConfState as Go's JSON encoder does. It is built by hand because 64-bit ids do
 * not fit in a JavaScript number.
 */
export function confStateJson(state: ConfState): string {
  const parts: string[] = [];
  const list = (name: string, ids: readonly bigint[]) => {
    if (ids.length > 0) parts.push(`"${name}":[${ids.join(",")}]`);
  };
  list("voters", state.voters);
  list("learners", state.learners);
  list("voters_outgoing", state.votersOutgoing);
  list("learners_next", state.learnersNext);
  parts.push(`"auto_leave":${state.autoLeave}`);
  return `{${parts.join(",")}}`;
}

export function parseConfState(text: string): ConfState {
  const plain = parseObject(text.replace(/\b\d+\b/g, '"$&"'), MetaRow.confState);
  const ids = (name: string): bigint[] => {
    const list = plain[name] ?? [];
    if (!Array.isArray(list)) throw damagedRow(MetaRow.confState);
    return list.map((id: unknown) => {
      if (typeof id !== "string" || !/^\d+$/.test(id)) throw damagedRow(MetaRow.confState);
      return BigInt.asUintN(64, BigInt(id));
    });
  };
  return {
    voters: ids("voters"),
    learners: ids("learners"),
    votersOutgoing: ids("voters_outgoing"),
    learnersNext: ids("learners_next"),
    autoLeave: plain.auto_leave === true,
  };
}

/** Returns a member's key in the `members` and `members_removed` buckets. */
export function memberKey(id: bigint): Buffer {
  return Buffer.from(id.toString(16));
}

export function parseMemberKey(key: Buffer, bucket: string): bigint {
  const text = key.latin1Slice(0, key.length);
  if (!/^[0-9a-f]{1,16}$/.test(text)) throw damagedRow(`${bucket} ${text.slice(0, 40)}`);
  return BigInt(`0x${text}`);
}

export function parseObject(text: string, row: string): Record<string, unknown> {
  const plain = parseJsonObject(text);
  if (plain === undefined) throw damagedRow(row);
  return plain;
}

export function damagedRow(row: string): StatusError {
  return new StatusError(
    Status.DATA_LOSS,
    `The database file is damaged: its row ${row} cannot be read`,
  );
}
