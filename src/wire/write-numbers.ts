// The wire format of numbered writes, which docs/internals/exactly-once.md explains.
//
// A request and its log entry both start with a prefix of fixed size. It is protobuf field 2047, which
// other readers skip. A header would be the usual place, but a value that changes with every call would
// defeat the caches of header blocks at both ends.

import { Status } from "../base/status.ts";
import type { EtcdError } from "./errors.ts";

/** The offsets of the prefix's fields, which are little-endian. */
export const PrefixAt = {
  /** A float64. */
  id: 3,
  /** A position. */
  since: 11,
  /** Three uint32 values. */
  number: 27,
  after: 31,
  settled: 35,
  /** In a request, 1 if an earlier copy is in doubt. In an entry, the leader's verdict. */
  flag: 39,
  /** Only an entry has these two hashes, a float64 and a uint32. */
  user: 40,
  host: 48,
  /** The low 32 bits of the auth revision at which the user was verified. Only an entry has it. */
  authRevision: 52,
} as const;

export const requestPrefixBytes = 40;
export const entryPrefixBytes = 56;
/** A position is a log index and a store revision, each a float64. */
export const positionBytes = 16;

export const Verdict = { none: 0, duplicate: 1, gap: 2, forgotten: 3 } as const;
export type Verdict = (typeof Verdict)[keyof typeof Verdict];

/** Its value is `logged` if an error is the result of the write's entry, or else a new position in hex. */
export const receiptTrailer = "portal-receipt";
export const loggedReceipt = "logged";

const refusal = (text: string): EtcdError => ({ code: Status.ABORTED, message: `portal: ${text}` });

/** The answers to a copy that was not applied. Their code keeps them out of etcd's alerts on failed calls. */
export const CopyRefusals = {
  gap: refusal("the previous write of the sequence is missing"),
  forgotten: refusal("the leader has no record of the write's sequence"),
  unnumbered: refusal("the leader does not take numbered writes"),
  skipped: refusal("a later write of the sequence has gone first"),
  lost: refusal("the write may have been applied, but its reply is no longer known"),
  /** The client's own refusal to use a connection. */
  unsent: refusal("the write cannot be sent on this connection yet"),
} as const;
export type CopyRefusal = keyof typeof CopyRefusals;

const refusalsByText: ReadonlyMap<string, CopyRefusal> = new Map(
  Object.entries(CopyRefusals).map(([name, { message }]) => [message, name as CopyRefusal]),
);

export function copyRefusalOf(message: string): CopyRefusal | undefined {
  return refusalsByText.get(message);
}

/** The part of a member's call that belongs to a numbered write. */
export interface Numbering {
  /** Fills the first `entryPrefixBytes` of the write's entry. */
  writePrefix(entry: Buffer, authRevision: number): void;
  /** Sets the value of `receiptTrailer`, before the call fails. */
  setReceipt(receipt: string): void;
  /** Called before the call gets the answer of another copy, which this member may have received. */
  onRepeated(wasReceivedHere: boolean): void;
}

/** Reports whether source[start, end) begins with a prefix of `bytes`. */
export function hasPrefix(source: Uint8Array, start: number, end: number, bytes: number): boolean {
  if (source[start] !== 0xfa || end - start < bytes) return false;
  return source[start + 1] === 0x7f && source[start + 2] === bytes - PrefixAt.id;
}

export function writePrefixTag(target: Uint8Array, bytes: number): void {
  target[0] = 0xfa;
  target[1] = 0x7f;
  target[2] = bytes - PrefixAt.id;
}

export function encodePosition(index: number, revision: number): Buffer {
  const position = Buffer.alloc(positionBytes);
  position.writeDoubleLE(index, 0);
  position.writeDoubleLE(revision, 8);
  return position;
}

/** Reads the prefixes of entries. One view is reused for all of them. */
export class EntryPrefix {
  id = 0;
  sinceIndex = 0;
  sinceRevision = 0;
  number = 0;
  after = 0;
  settled = 0;
  verdict: Verdict = Verdict.none;
  user = 0;
  host = 0;
  authRevision = 0;
  readonly #bytes = new Uint8Array(entryPrefixBytes);
  readonly #view = new DataView(this.#bytes.buffer);

  /** Returns false if the entry has no prefix. */
  read(entry: Uint8Array): boolean {
    if (!hasPrefix(entry, 0, entry.length, entryPrefixBytes)) return false;
    const bytes = this.#bytes;
    const view = this.#view;
    for (let at = PrefixAt.id; at < entryPrefixBytes; at++) bytes[at] = entry[at] as number;
    this.id = view.getFloat64(PrefixAt.id, true);
    this.sinceIndex = view.getFloat64(PrefixAt.since, true);
    this.sinceRevision = view.getFloat64(PrefixAt.since + 8, true);
    this.number = view.getUint32(PrefixAt.number, true);
    this.after = view.getUint32(PrefixAt.after, true);
    this.settled = view.getUint32(PrefixAt.settled, true);
    this.verdict = bytes[PrefixAt.flag] as Verdict;
    this.user = view.getFloat64(PrefixAt.user, true);
    this.host = view.getUint32(PrefixAt.host, true);
    this.authRevision = view.getUint32(PrefixAt.authRevision, true);
    return true;
  }
}
