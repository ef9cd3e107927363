// Converts between the actions and outcomes of a history and the protobuf messages that a member
// handles.

import { asBuffer } from "../src/base/bytes.ts";
import { CommandField } from "../src/store/member/apply/command-field.ts";
import type { MemberReplica } from "../src/store/member/replica/member-replica.ts";
import { EtcdErrors } from "../src/wire/errors.ts";
import { Event, KeyValue } from "../src/wire/generated/kv.ts";
import {
  CompactionRequest,
  CompactionResponse,
  LeaseGrantRequest,
  LeaseGrantResponse,
  LeaseRevokeRequest,
  LeaseRevokeResponse,
  TxnRequest,
  TxnResponse,
  type Compare as WireCompare,
} from "../src/wire/generated/rpc.ts";
import type {
  Action,
  Compare,
  ObservedEvent,
  ObservedKeyValue,
  Outcome,
  Step,
  StepResult,
} from "./checkers/history.ts";
import { unlessDamaged } from "./repair/unless-damaged.ts";

export type Proposed = Exclude<Action, { kind: "read" | "keepAlive" }>;

/** Encodes an action as a command to propose. Every write is encoded as a transaction. */
export function encodeCommand(action: Proposed): [CommandField, Uint8Array] {
  switch (action.kind) {
    case "write": {
      const request = TxnRequest.fromPartial({
        compare: action.compares.map(toCompare),
        success: action.success.map(toRequest),
        failure: action.failure.map(toRequest),
      });
      return [CommandField.txn, TxnRequest.encode(request).finish()];
    }
    case "compact": {
      const request = { revision: action.revision, physical: false };
      return [CommandField.compaction, CompactionRequest.encode(request).finish()];
    }
    case "grant": {
      const request = LeaseGrantRequest.fromPartial({ ID: action.lease, TTL: action.ttlSeconds });
      return [CommandField.leaseGrant, LeaseGrantRequest.encode(request).finish()];
    }
    case "revoke": {
      const request = LeaseRevokeRequest.fromPartial({ ID: action.lease });
      return [CommandField.leaseRevoke, LeaseRevokeRequest.encode(request).finish()];
    }
  }
}

export function decodeReply(action: Proposed, reply: Uint8Array): Outcome {
  switch (action.kind) {
    case "write": {
      const response = TxnResponse.decode(reply);
      const results = response.responses.map(toResult);
      const revision = response.header?.revision ?? 0;
      return { kind: "ok", revision, succeeded: response.succeeded, results };
    }
    case "compact":
      return done(CompactionResponse.decode(reply).header?.revision);
    case "grant": {
      const { header, TTL } = LeaseGrantResponse.decode(reply);
      return { ...done(header?.revision), ttlSeconds: TTL };
    }
    case "revoke":
      return done(LeaseRevokeResponse.decode(reply).header?.revision);
  }
}

/**
 * Reads from the replica's local store, without a read index. It answers before it returns, unless
 * it has to wait for cold data.
 */
export function readLocally(
  replica: MemberReplica,
  action: Extract<Action, { kind: "read" }>,
  answer: (outcome: Outcome) => void,
): void {
  const { store } = replica;
  const scan = store.scan({
    key: bytes(action.key),
    ...(action.rangeEnd === undefined ? {} : { rangeEnd: bytes(action.rangeEnd) }),
    revision: action.revision,
  });
  if ("error" in scan) return answer({ kind: "refused", reason: scan.error });
  const revision = store.currentRevision;
  const kvs: ObservedKeyValue[] = [];
  const release = store.hold(scan.revision);
  const steps = scan.read((source, start, end) => {
    kvs.push(toKeyValue(KeyValue.decode(source.subarray(start, end))));
  });
  const fail = (): void => answer(outcomeOfError("the database is damaged or closed"));
  const resume = (): void => (replica.isStopped ? fail() : unlessDamaged(read, fail));
  const read = (): void => {
    let step = steps.next();
    for (; !step.done; step = steps.next()) {
      const load = store.prefetcher.takePending();
      if (load) return void load.then(resume);
    }
    release();
    // A snapshot can replace the database, and with it the held revision.
    if (step.value) answer(outcomeOfError("the database was replaced during the read"));
    else answer({ kind: "ok", revision, succeeded: true, results: [{ kind: "get", kvs }] });
  };
  resume();
}

/** Errors which guarantee that the request had no effect and cannot take effect later. */
const definiteErrors = new Set(
  [
    EtcdErrors.noSpace,
    EtcdErrors.tooManyRequests,
    EtcdErrors.requestTooLarge,
    EtcdErrors.leaseNotFound,
    EtcdErrors.leaseExists,
    EtcdErrors.compacted,
    EtcdErrors.futureRevision,
    EtcdErrors.userEmpty,
    EtcdErrors.permissionDenied,
    EtcdErrors.authOldRevision,
  ].map(({ message }) => message),
);

export function outcomeOfError(message: string): Outcome {
  return definiteErrors.has(message)
    ? { kind: "refused", reason: message }
    : { kind: "unknown", reason: message };
}

function done(revision = 0): Extract<Outcome, { kind: "ok" }> {
  return { kind: "ok", revision, succeeded: true, results: [] };
}

function toCompare(compare: Compare): WireCompare {
  const key = bytes(compare.key);
  if (compare.target === "modRevision") {
    const targetUnion = { $case: "modRevision" as const, value: compare.equals };
    return { result: 0, target: 2, key, targetUnion, rangeEnd: nothing } as unknown as WireCompare;
  }
  const targetUnion = { $case: "value" as const, value: bytes(compare.equals) };
  return { result: 0, target: 3, key, targetUnion, rangeEnd: nothing } as unknown as WireCompare;
}

const nothing = new Uint8Array(0);

function toRequest(step: Step) {
  const key = bytes(step.key);
  if (step.kind === "put") {
    const value = { key, value: bytes(step.value), lease: step.lease };
    return { request: { $case: "requestPut" as const, value } };
  }
  const value = { key, ...(step.rangeEnd === undefined ? {} : { rangeEnd: bytes(step.rangeEnd) }) };
  return step.kind === "delete"
    ? { request: { $case: "requestDeleteRange" as const, value } }
    : { request: { $case: "requestRange" as const, value } };
}

function toResult({ response }: TxnResponse["responses"][number]): StepResult {
  switch (response?.$case) {
    case "responseDeleteRange":
      return { kind: "delete", deleted: response.value.deleted };
    case "responseRange":
      return { kind: "get", kvs: response.value.kvs.map(toKeyValue) };
    default:
      return { kind: "put" };
  }
}

function toKeyValue(kv: KeyValue): ObservedKeyValue {
  const { createRevision, modRevision, version, lease } = kv;
  return {
    key: text(kv.key),
    value: text(kv.value),
    createRevision,
    modRevision,
    version,
    lease,
  };
}

/** Decodes an event from the store's history, which holds an encoded KeyValue. */
export function toEvent(type: 0 | 1, encoded: Uint8Array, revision: number): ObservedEvent {
  const kv = toKeyValue(KeyValue.decode(encoded));
  if (type === 0) return { type: "put", key: kv.key, revision, kv };
  return { type: "delete", key: kv.key, revision, kv: undefined };
}

/**
 * Decodes an event from a watch, which delivers it as a WatchResponse field with a tag and a length
 * prefix.
 */
export function decodeWatchEvent(field: Uint8Array): ObservedEvent {
  let at = 1;
  while ((field[at] as number) >= 0x80) at++;
  const event = Event.decode(field.subarray(at + 1));
  const kv = toKeyValue(event.kv as KeyValue);
  const revision = kv.modRevision;
  if (event.type === 0) return { type: "put", key: kv.key, revision, kv };
  return { type: "delete", key: kv.key, revision, kv: undefined };
}

export function bytes(value: string): Buffer {
  return Buffer.from(value, "latin1");
}

function text(value: Uint8Array): string {
  return asBuffer(value).toString("latin1");
}
