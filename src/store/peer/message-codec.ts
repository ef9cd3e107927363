// Encodes and decodes raftpb.Message and its nested types.
//
// The encoder writes fields in numeric order and omits zero values, as etcd 3.7 mostly does. The
// decoder accepts any field order and explicit zeros, which older etcd versions write. Decoded
// bytes are views of the source buffer. Malformed input throws a StatusError, and so does a term or
// index above 2^53.

import { emptyBytes } from "../../base/bytes.ts";
import {
  FieldReader,
  varintSize,
  varintSizeBig,
  WireType,
  writeVarint,
  writeVarintBig,
} from "../../base/encoding/varint.ts";
import { Status, StatusError } from "../../base/status.ts";
import {
  type ConfState as WireConfState,
  Snapshot as WireSnapshot,
} from "../../wire/generated/raft.ts";
import { bytesFieldSize, numberFieldSize } from "../../wire/reply-writer.ts";
import {
  type ConfState,
  emptyConfState,
  type Message,
  MessageType,
  type Snapshot,
  type SnapshotMetadata,
} from "../raft/message.ts";
import type { Entry } from "../raft/types.ts";

/** Maximum nesting depth of `responses`. Valid messages do not nest responses inside responses. */
const maxNesting = 3;
const maxMessageType = 23;

/** An upper bound on the encoded size of an entry, excluding its data. */
export const entryOverheadBytes = 32;

const noEntries: readonly Entry[] = [];
const noMessages: readonly Message[] = [];

export function entrySize(entry: Entry): number {
  const { type, term, index, data } = entry;
  return (
    (type === 0 ? 0 : 1 + varintSize(type)) +
    (term === 0 ? 0 : 1 + varintSize(term)) +
    (index === 0 ? 0 : 1 + varintSize(index)) +
    (data.length === 0 ? 0 : 1 + varintSize(data.length) + data.length)
  );
}

export function messageSize(message: Message): number {
  let size =
    1 +
    varintSize(message.type) +
    idSize(message.to) +
    idSize(message.from) +
    numberFieldSize(message.term) +
    numberFieldSize(message.logTerm) +
    numberFieldSize(message.index) +
    numberFieldSize(message.commit) +
    numberFieldSize(message.rejectHint) +
    idSize(message.vote) +
    (message.reject ? 2 : 0) +
    bytesSize(message.context);
  for (const entry of message.entries) size += bytesFieldSize(entrySize(entry));
  if (message.snapshot !== undefined)
    size += bytesFieldSize(encodeSnapshot(message.snapshot).length);
  for (const response of message.responses) size += bytesFieldSize(messageSize(response));
  return size;
}

function idSize(id: bigint): number {
  return id === 0n ? 0 : 1 + varintSizeBig(id);
}

function bytesSize(bytes: Uint8Array): number {
  return bytes.length === 0 ? 0 : bytesFieldSize(bytes.length);
}

/** Snapshots are rare, so the generated encoder is fast enough for them. */
function encodeSnapshot({ data, metadata: { index, term, confState } }: Snapshot): Uint8Array {
  return WireSnapshot.encode({
    data: data.length > 0 ? data : undefined,
    metadata: {
      confState: { ...(confState as WireConfState), autoLeave: confState.autoLeave || undefined },
      index: index || undefined,
      term: term || undefined,
    },
  }).finish();
}

/** Writes `entrySize(entry)` bytes at `at` and returns the offset after them. */
export function writeEntry(target: Uint8Array, at: number, entry: Entry): number {
  const { type, term, index, data } = entry;
  let next = at;
  if (type !== 0) {
    target[next++] = 0x08;
    next = writeVarint(target, next, type);
  }
  if (term !== 0) {
    target[next++] = 0x10;
    next = writeVarint(target, next, term);
  }
  if (index !== 0) {
    target[next++] = 0x18;
    next = writeVarint(target, next, index);
  }
  return data.length === 0 ? next : writeBytes(target, next, 0x22, data);
}

/** Writes `messageSize(message)` bytes at `at` and returns the offset after them. */
export function writeMessage(target: Uint8Array, at: number, message: Message): number {
  let next = at;
  target[next++] = 0x08;
  next = writeVarint(target, next, message.type);
  next = writeId(target, next, 0x10, message.to);
  next = writeId(target, next, 0x18, message.from);
  next = writeNumber(target, next, 0x20, message.term);
  next = writeNumber(target, next, 0x28, message.logTerm);
  next = writeNumber(target, next, 0x30, message.index);
  for (const entry of message.entries) {
    target[next++] = 0x3a;
    next = writeVarint(target, next, entrySize(entry));
    next = writeEntry(target, next, entry);
  }
  next = writeNumber(target, next, 0x40, message.commit);
  if (message.snapshot !== undefined)
    next = writeBytes(target, next, 0x4a, encodeSnapshot(message.snapshot));
  if (message.reject) {
    target[next++] = 0x50;
    target[next++] = 1;
  }
  next = writeNumber(target, next, 0x58, message.rejectHint);
  if (message.context.length > 0) next = writeBytes(target, next, 0x62, message.context);
  next = writeId(target, next, 0x68, message.vote);
  for (const response of message.responses) {
    target[next++] = 0x72;
    next = writeVarint(target, next, messageSize(response));
    next = writeMessage(target, next, response);
  }
  return next;
}

function writeNumber(target: Uint8Array, at: number, tag: number, value: number): number {
  if (value === 0) return at;
  target[at] = tag;
  return writeVarint(target, at + 1, value);
}

function writeId(target: Uint8Array, at: number, tag: number, id: bigint): number {
  if (id === 0n) return at;
  target[at] = tag;
  return writeVarintBig(target, at + 1, id);
}

function writeBytes(target: Uint8Array, at: number, tag: number, bytes: Uint8Array): number {
  target[at] = tag;
  const start = writeVarint(target, at + 1, bytes.length);
  target.set(bytes, start);
  return start + bytes.length;
}

/**
 * Decodes messages and entries. It reuses its field readers and keeps no other state between calls.
 */
export class MessageReader {
  readonly #entryFields = new FieldReader(emptyBytes);
  readonly #messageFields = new FieldReader(emptyBytes);

  /** Decodes the entry in source[start, end). Its data is a view of `source`. */
  entry(source: Buffer, start: number, end: number): Entry {
    const fields = this.#entryFields.reset(source, start, end);
    let type = 0;
    let term = 0;
    let index = 0;
    let data: Uint8Array = emptyBytes;
    while (fields.next()) {
      if (fields.field === 4 && fields.wireType === WireType.bytes) {
        data = source.subarray(fields.valueStart, fields.valueEnd);
      } else if (fields.field === 3 && fields.wireType === WireType.varint) {
        index = safeInteger(fields);
      } else if (fields.field === 2 && fields.wireType === WireType.varint) {
        term = safeInteger(fields);
      } else if (fields.field === 1 && fields.wireType === WireType.varint) {
        type = fields.int32();
      } else {
        rejectIfKnown(fields, 4);
      }
    }
    return { term, index, type, data };
  }

  /** Decodes the message in source[start, end). Its byte fields are views of `source`. */
  message(source: Buffer, start: number, end: number): Message {
    return this.#read(this.#messageFields.reset(source, start, end), source, 0);
  }

  #read(fields: FieldReader, source: Buffer, depth: number): Message {
    const result = new MutableMessage();
    let entries: Entry[] | undefined;
    let responses: Message[] | undefined;
    while (fields.next()) {
      const { valueStart, valueEnd } = fields;
      if (fields.wireType === WireType.varint) {
        if (!result.setNumber(fields)) rejectIfKnown(fields, 14);
      } else if (fields.wireType !== WireType.bytes) {
        rejectIfKnown(fields, 14);
      } else if (fields.field === 7) {
        entries ??= [];
        entries.push(this.entry(source, valueStart, valueEnd));
      } else if (fields.field === 12) {
        result.context = source.subarray(valueStart, valueEnd);
      } else if (fields.field === 9) {
        result.snapshot = readSnapshot(source, valueStart, valueEnd);
      } else if (fields.field === 14) {
        if (depth === maxNesting) throw malformed("messages are nested too deeply");
        responses ??= [];
        const nested = new FieldReader(source, valueStart, valueEnd);
        responses.push(this.#read(nested, source, depth + 1));
      } else {
        rejectIfKnown(fields, 14);
      }
    }
    if (entries !== undefined) result.entries = entries;
    if (responses !== undefined) result.responses = responses;
    return result;
  }
}

/**
 * A message that is being decoded. It is a class so that all decoded messages share one V8 hidden
 * class.
 */
class MutableMessage {
  type: MessageType = 0;
  to = 0n;
  from = 0n;
  term = 0;
  logTerm = 0;
  index = 0;
  entries: readonly Entry[] = noEntries;
  commit = 0;
  vote = 0n;
  snapshot: Snapshot | undefined = undefined;
  reject = false;
  rejectHint = 0;
  context: Uint8Array = emptyBytes;
  responses: readonly Message[] = noMessages;

  /**
   * Stores the current varint field. Returns false if it is not one of the message's numeric
   * fields.
   */
  setNumber(fields: FieldReader): boolean {
    switch (fields.field) {
      case 1:
        this.type = messageType(fields);
        return true;
      case 2:
        this.to = fields.uint64Big();
        return true;
      case 3:
        this.from = fields.uint64Big();
        return true;
      case 4:
        this.term = safeInteger(fields);
        return true;
      case 5:
        this.logTerm = safeInteger(fields);
        return true;
      case 6:
        this.index = safeInteger(fields);
        return true;
      case 8:
        this.commit = safeInteger(fields);
        return true;
      case 10:
        this.reject = fields.bool();
        return true;
      case 11:
        this.rejectHint = safeInteger(fields);
        return true;
      case 13:
        this.vote = fields.uint64Big();
        return true;
      default:
        return false;
    }
  }
}

function messageType(fields: FieldReader): MessageType {
  const type = fields.int32();
  if (type >= MessageType.appliedPoll && type <= MessageType.forwardScreened)
    return type as MessageType;
  if (type < 0 || type > maxMessageType) throw malformed(`unknown message type ${type}`);
  return type as MessageType;
}

/**
 * Decodes a snapshot. Returns undefined for the empty snapshot that older etcd versions write into
 * every message.
 */
function readSnapshot(source: Buffer, start: number, end: number): Snapshot | undefined {
  let data: Uint8Array = emptyBytes;
  let metadata: SnapshotMetadata = { index: 0, term: 0, confState: emptyConfState };
  const fields = new FieldReader(source, start, end);
  while (fields.next()) {
    if (fields.wireType !== WireType.bytes) rejectIfKnown(fields, 2);
    else if (fields.field === 1) data = source.subarray(fields.valueStart, fields.valueEnd);
    else if (fields.field === 2)
      metadata = readMetadata(source, fields.valueStart, fields.valueEnd);
  }
  return metadata.index === 0 && data.length === 0 ? undefined : { data, metadata };
}

function readMetadata(source: Buffer, start: number, end: number): SnapshotMetadata {
  let index = 0;
  let term = 0;
  let confState = emptyConfState;
  const fields = new FieldReader(source, start, end);
  while (fields.next()) {
    if (fields.field === 1 && fields.wireType === WireType.bytes) {
      confState = readConfState(source, fields.valueStart, fields.valueEnd);
    } else if (fields.field === 2 && fields.wireType === WireType.varint) {
      index = safeInteger(fields);
    } else if (fields.field === 3 && fields.wireType === WireType.varint) {
      term = safeInteger(fields);
    } else {
      rejectIfKnown(fields, 3);
    }
  }
  return { index, term, confState };
}

function readConfState(source: Buffer, start: number, end: number): ConfState {
  const lists: bigint[][] = [[], [], [], []];
  let autoLeave = false;
  const fields = new FieldReader(source, start, end);
  while (fields.next()) {
    const list = lists[fields.field - 1];
    if (fields.wireType === WireType.varint && list !== undefined) list.push(fields.uint64Big());
    else if (fields.wireType === WireType.bytes && list !== undefined) readPacked(fields, list);
    else if (fields.wireType === WireType.varint && fields.field === 5) autoLeave = fields.bool();
    else rejectIfKnown(fields, 5);
  }
  const [voters = [], learners = [], votersOutgoing = [], learnersNext = []] = lists.map(sortedIds);
  return { voters, learners, votersOutgoing, learnersNext, autoLeave };
}

function sortedIds(ids: bigint[]): bigint[] {
  return ids.sort((a, b) => (a < b ? -1 : a > b ? 1 : 0));
}

/**
 * Decodes a packed repeated field. A proto2 reader must accept both the packed and the unpacked
 * form.
 */
function readPacked(fields: FieldReader, list: bigint[]): void {
  let value = 0n;
  let shift = 0n;
  for (let at = fields.valueStart; at < fields.valueEnd; at++) {
    const byte = fields.source[at] as number;
    if (shift > 63n) throw malformed("a varint is longer than 64 bits");
    value |= BigInt(byte & 0x7f) << shift;
    shift += 7n;
    if (byte < 0x80) {
      list.push(BigInt.asUintN(64, value));
      value = 0n;
      shift = 0n;
    }
  }
  if (shift !== 0n) throw malformed("a varint is truncated");
}

function safeInteger(fields: FieldReader): number {
  const value = fields.uint64();
  if (!Number.isSafeInteger(value)) throw malformed(`field ${fields.field} exceeds 2^53`);
  return value;
}

/**
 * Throws if a known field has an unexpected wire type. Fields with higher numbers are unknown and
 * are skipped.
 */
function rejectIfKnown(fields: FieldReader, known: number): void {
  if (fields.field <= known)
    throw malformed(`unexpected wire type ${fields.wireType} for field ${fields.field}`);
}

function malformed(problem: string): StatusError {
  return new StatusError(Status.INVALID_ARGUMENT, `malformed raft message: ${problem}`);
}
