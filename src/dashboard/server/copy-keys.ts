// Copies or renames a key, or all keys under a prefix.
//
// The keys are processed in batches, in key order. Each batch is read at one revision and written in
// one transaction, on the condition that neither its source nor its destination has changed since
// that revision. Otherwise the batch is read again. A rename deletes the source in the same
// transaction, so a failure at any point leaves every key under exactly one of its two names. A
// source that fits in one batch is copied or renamed atomically.
//
// A comparison on a range detects new and modified keys but not deleted ones. Each source key
// therefore has its own comparison too, or a key deleted meanwhile would reappear under its new name.

import { compareBytes, equalBytes } from "../../base/bytes.ts";
import { batchesOf } from "../../base/collections/batches.ts";
import { type Client, compare, hasReason, type KeyValue, op } from "../../client/index.ts";
import { keyAfter, prefixEnd } from "../../client/kv/key-range.ts";
import { keyText } from "../../operations/key-files/key-text.ts";
import type { Secrets } from "../../operations/key-files/secret-keys.ts";
import type { KeySpan } from "../../operations/key-files/stored-code.ts";
import { scanKeys } from "../../operations/key-listing/scan-keys.ts";
import type { CopyPreview, CopyReply, CopyRequest } from "../api.ts";
import { invalidRequest, RequestError, toRequestError } from "./request-error.ts";

const maxKeys = 100_000;
/** Maximum total size of the old and new names, which are all held in memory. */
const maxNameBytes = 64 * 1024 * 1024;
/**
 * By default, the store allows 128 comparisons and 1.5 MiB in a transaction. Two of the comparisons
 * guard the source and destination ranges.
 */
const maxBatchKeys = 126;
const maxBatchBytes = 1_500_000;
const overheadBytesPerKey = 64;
const maxAttempts = 5;
const maxListedKeys = 5;

export interface CopyPaths {
  readonly from: Uint8Array;
  readonly to: Uint8Array;
  readonly isPrefix: boolean;
}

export type CopyOptions = CopyPaths & Omit<CopyRequest, keyof CopyPaths>;

interface Batch {
  readonly revision: number;
  readonly kvs: readonly KeyValue[];
  /** The part of the source that the batch covers, including the gaps between its keys. */
  readonly span: KeySpan;
  readonly isLast: boolean;
}

/** Reports what a copy or rename would do. Throws a 400 error if it is impossible. */
export async function previewCopy(
  client: Client,
  paths: CopyPaths,
  secrets: Secrets,
): Promise<CopyPreview> {
  const { revision, sources, existing } = await survey(client, paths);
  const first = await readBatch(client, paths, sourceOf(paths), maxBatchKeys);
  return {
    revision,
    count: sources.length,
    leased: sources.filter((kv) => kv.lease !== 0n).length,
    secrets: sources.filter((kv) => secrets.has(kv.key)).length,
    existing: existing.length,
    existingKeys: existing.slice(0, maxListedKeys).map((kv) => keyText(kv.key)),
    fitsOneTransaction: first.isLast,
  };
}

export async function copyKeys(client: Client, options: CopyOptions): Promise<CopyReply> {
  // Checking all destinations first avoids stopping halfway for a conflict that already exists.
  rejectOverwrites((await survey(client, options)).existing, options);
  const reply = { revision: 0, count: 0, transactions: 0 };
  let [rest, limit, attempts] = [sourceOf(options), maxBatchKeys, 0];
  try {
    while (reply.count <= maxKeys) {
      const batch = await readBatch(client, options, rest, limit);
      if (!batch.isLast && !options.allowBatches) throw notAtomicError();
      if (batch.kvs.length === 0 && reply.count === 0) throw notFoundError(options);
      if (batch.kvs.length === 0) return reply;
      const outcome = await writeBatch(client, options, batch);
      if (outcome === "too-large") limit = Math.floor(batch.kvs.length / 2);
      else if (outcome === "changed") {
        if (++attempts === maxAttempts) throw busyError();
      } else {
        reply.revision = outcome.revision;
        reply.count += batch.kvs.length;
        reply.transactions++;
        if (batch.isLast) return reply;
        [rest, attempts] = [{ from: batch.span.to, to: rest.to }, 0];
      }
    }
    throw tooManyError();
  } catch (error) {
    throw reply.count === 0 ? error : partialError(error, options, reply.count);
  }
}

/** Lists the source keys without their values, and the destination keys that already exist. */
async function survey(client: Client, paths: CopyPaths) {
  if (equalBytes(paths.from, paths.to))
    throw invalidRequest("The new name is the same as the old one.");
  const { count, revision } = await client.kv.count(sourceOf(paths));
  if (count === 0) throw notFoundError(paths);
  if (count > maxKeys) throw tooManyError();
  const sources: KeyValue[] = [];
  let nameBytes = 0;
  for await (const kvs of scanKeys(client, sourceOf(paths), { keysOnly: true, revision })) {
    for (const kv of kvs) {
      nameBytes += 2 * kv.key.length - paths.from.length + paths.to.length;
      if (nameBytes > maxNameBytes) throw tooManyError();
      sources.push(kv);
    }
  }
  return { revision, sources, existing: await findExisting(client, paths, sources, revision) };
}

/** Returns the keys that writing `sources` to their destinations would overwrite. */
async function findExisting(
  client: Client,
  paths: CopyPaths,
  sources: readonly KeyValue[],
  revision: number,
): Promise<KeyValue[]> {
  const targets = sources.map((kv) => destinationOf(kv, paths));
  const existing: KeyValue[] = [];
  let index = 0;
  // Both lists are sorted, so one pass over each finds the keys that they share.
  for await (const kvs of scanKeys(client, spanOf(targets), { keysOnly: true, revision })) {
    for (const kv of kvs) {
      while (compareBytes(targets[index]!, kv.key) < 0) index++;
      if (equalBytes(targets[index]!, kv.key)) existing.push(kv);
    }
  }
  return existing;
}

/** Reads as many keys from the start of `rest` as fit in one transaction, but at least one. */
async function readBatch(
  client: Client,
  paths: CopyPaths,
  rest: KeySpan,
  limit: number,
): Promise<Batch> {
  const { kvs: names, more, revision } = await client.getAll(rest, { keysOnly: true, limit });
  async function* withValues() {
    if (names.length === 0) return;
    const span = spanOf(names.map((kv) => kv.key));
    for await (const chunk of scanKeys(client, span, { revision })) yield* chunk;
  }
  const sizeOf = ({ key, value }: KeyValue) =>
    2 * key.length + paths.to.length + value.length + overheadBytesPerKey;
  const limits = { maxItems: limit, maxBytes: maxBatchBytes, sizeOf };
  for await (const kvs of batchesOf(withValues(), limits)) {
    const isLast = !more && kvs.length === names.length;
    const to = isLast ? rest.to : keyAfter(kvs.at(-1)!.key);
    return { revision, kvs, span: { from: rest.from, to }, isLast };
  }
  return { revision, kvs: [], span: rest, isLast: true };
}

async function writeBatch(
  client: Client,
  options: CopyOptions,
  { kvs, span, revision }: Batch,
): Promise<{ readonly revision: number } | "changed" | "too-large"> {
  rejectOverwrites(await findExisting(client, options, kvs, revision), options);
  const targets = kvs.map((kv) => destinationOf(kv, options));
  const puts = kvs.map((kv, index) =>
    op.put(targets[index]!, kv.value, options.dropLeases ? {} : { lease: kv.lease }),
  );
  try {
    const result = await client
      .txn()
      .when(
        compare.modRevision(span, "<", revision + 1),
        compare.modRevision(spanOf(targets), "<", revision + 1),
        ...kvs.map((kv) => compare.modRevision(kv.key, "=", kv.modRevision)),
      )
      .do(...puts, ...(options.deleteSource ? [op.delete(span)] : []))
      .commit();
    return result.succeeded ? result : "changed";
  } catch (error) {
    // The store may have been configured with lower limits than the defaults.
    const isTooLarge = hasReason(error, "tooManyOperations") || hasReason(error, "requestTooLarge");
    if (isTooLarge && kvs.length > 1) return "too-large";
    throw error;
  }
}

function sourceOf({ from, isPrefix }: CopyPaths): KeySpan {
  return { from, to: isPrefix ? prefixEnd(from) : keyAfter(from) };
}

/** Returns the smallest span that contains `keys`, which must be sorted and not empty. */
function spanOf(keys: readonly Uint8Array[]): KeySpan {
  return { from: keys[0]!, to: keyAfter(keys.at(-1)!) };
}

function destinationOf(kv: KeyValue, { from, to, isPrefix }: CopyPaths): Uint8Array {
  const key = Buffer.concat([to, kv.key.subarray(from.length)]);
  // A later batch would pick up such a key and process it a second time.
  if (isPrefix && equalBytes(key.subarray(0, from.length), from)) {
    throw invalidRequest(
      `${keyText(kv.key)} would become ${keyText(key)}, which also starts with ${keyText(from)}.`,
      "Choose a destination outside the source prefix.",
    );
  }
  return key;
}

/** Throws unless the user has agreed to overwrite each of these keys in its present state. */
function rejectOverwrites(existing: readonly KeyValue[], { overwriteUpTo = 0 }: CopyOptions): void {
  const kv = existing.find(({ modRevision }) => modRevision > overwriteUpTo);
  if (!kv) return;
  const state = overwriteUpTo === 0 ? "already exists" : "was written after the preview";
  throw new RequestError(409, {
    code: "exists",
    message: `${keyText(kv.key)} ${state}.`,
    hint: "Choose another name, or confirm that it may be overwritten.",
  });
}

function notFoundError({ from, isPrefix }: CopyPaths): RequestError {
  const name = keyText(from);
  const message = isPrefix ? `No key starts with ${name}.` : `${name} does not exist.`;
  return new RequestError(404, { code: "not-found", message });
}

function tooManyError(): RequestError {
  return new RequestError(400, {
    code: "too-many",
    message: `The dashboard copies or renames at most ${maxKeys} keys at a time, with 64 MiB of old and new names.`,
    hint: "Do it in parts by using longer prefixes.",
  });
}

function notAtomicError(): RequestError {
  return new RequestError(409, {
    code: "not-atomic",
    message: "These keys do not fit in one transaction.",
    hint: "Nothing was written. You can continue with several transactions.",
  });
}

function busyError(): RequestError {
  return new RequestError(409, {
    code: "changed",
    message: `Another client changed the source or destination during each of ${maxAttempts} attempts.`,
    hint: "Stop the program that writes these keys, and try again.",
  });
}

function partialError(error: unknown, options: CopyOptions, count: number): RequestError {
  const { status, reply } = toRequestError(error);
  const keys = count === 1 ? "1 key" : `${count} keys`;
  return new RequestError(status, {
    code: "partial",
    message: `Stopped after ${options.deleteSource ? "renaming" : "copying"} ${keys}. ${reply.message}`,
    hint: options.deleteSource
      ? "No key was lost. Repeat the rename to move the remaining keys."
      : "Repeat the copy and allow overwriting to complete it.",
  });
}
