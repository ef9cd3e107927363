// Lists the changes that the store still has, oldest first, up to the revision at which it starts.
//
// A compaction keeps the version that each key had at that moment. A watch cannot deliver those
// versions, so they are read as a range, and come first in key order.

import { latin1 } from "../../base/bytes.ts";
import { batchesOf } from "../../base/collections/batches.ts";
import { OperationError } from "../../base/operation-error.ts";
import type { Client } from "../../client/client.ts";
import { isCompacted } from "../../client/errors.ts";
import type { KeyValue } from "../../client/kv/key-value.ts";
import type { ByteString } from "../key-files/byte-string.ts";
import { currentHeader, isCompactedAt, type KeyScope, keysAt } from "./key-scope.ts";
import { ValueReader } from "./read-values.ts";
import { replayChanges, revisionAfterCompaction } from "./replay-changes.ts";
import { previewOf } from "./value-preview.ts";

/** Each page needs a new watch, for which etcd reads the rest of the history again. */
const maxPageBytes = 16 * 1024 * 1024;
const changeOverheadBytes = 200;
const keptLimits = {
  maxItems: 1_024,
  maxBytes: 1024 * 1024,
  sizeOf: (kv: KeyValue) => kv.key.length,
};

export interface Change {
  readonly type: "put" | "delete";
  readonly key: ByteString;
  readonly revision: number;
  /** The version, size, lease and preview are empty for a deletion. */
  readonly version: number;
  readonly bytes: number;
  readonly lease: bigint;
  readonly preview: string;
}

export interface HistoryPage {
  readonly changes: readonly Change[];
  /** The oldest revision that can be read. It is 0 unless a compaction has shortened the list. */
  readonly compactRevision: number;
}

export interface HistoryOptions {
  /** The first revision to list. */
  readonly first: number;
  readonly onProgress?: (done: number, total: number) => void;
}

/** Yields at least one page. Rejects with a PortalError or an OperationError. */
export async function* readHistory(
  client: Client,
  scope: KeyScope,
  { first, onProgress }: HistoryOptions,
): AsyncGenerator<HistoryPage, void> {
  const last = (await currentHeader(client, scope)).revision;
  if (first > last) throw futureRevisionError(first, last);
  const readPage = async (from: number) => {
    const changes: Change[] = [];
    let bytes = 0;
    const options = { first: from, last, isFull: () => bytes > maxPageBytes };
    const end = await replayChanges(client, scope, options, ({ type, kv }) => {
      changes.push(changeOf(type, kv));
      bytes += kv.key.length + changeOverheadBytes;
      onProgress?.(kv.modRevision - from, last - from);
    });
    return { changes, end };
  };
  let compactRevision = 0;
  let page: Awaited<ReturnType<typeof readPage>> | undefined;
  while (page === undefined) {
    const from = Math.max(first, compactRevision);
    page = await readPage(from).catch((error: unknown) => {
      compactRevision = revisionAfterCompaction(error, from);
      return undefined;
    });
  }
  // A watch can start at the compacted revision without an error.
  if (compactRevision === 0 && (await isCompactedAt(client, scope, first - 1)))
    compactRevision = first;
  try {
    if (compactRevision > first) yield* keptVersions(client, scope, first, compactRevision);
    yield { changes: page.changes, compactRevision };
    while (page.end < last) {
      page = await readPage(page.end + 1);
      yield { changes: page.changes, compactRevision };
    }
  } catch (error) {
    if (!isCompacted(error)) throw error;
    throw compactedMeanwhileError();
  }
}

export function compactedMeanwhileError(): OperationError {
  return new OperationError(
    "the list is incomplete, because the history was compacted while it was read",
    "run the command again",
  );
}

export function futureRevisionError(revision: number, current: number): OperationError {
  return new OperationError(
    `the store has not reached revision ${revision}`,
    `its current revision is ${current}`,
  );
}

async function* keptVersions(
  client: Client,
  scope: KeyScope,
  first: number,
  compactRevision: number,
): AsyncGenerator<HistoryPage, void> {
  const reader = new ValueReader(client);
  for await (const kvs of batchesOf(keysAt(client, scope, compactRevision), keptLimits)) {
    const requests = kvs
      .filter(({ modRevision }) => modRevision >= first && modRevision < compactRevision)
      .map(({ key }) => ({ key: latin1(key), revision: compactRevision }));
    const changes: Change[] = [];
    for await (const kv of reader.read(requests)) if (kv) changes.push(changeOf("put", kv));
    yield { changes, compactRevision };
  }
}

function changeOf(type: Change["type"], kv: KeyValue): Change {
  const { modRevision: revision, version, lease, value } = kv;
  const preview = type === "put" ? previewOf(value) : "";
  return { type, key: latin1(kv.key), revision, version, bytes: value.length, lease, preview };
}
