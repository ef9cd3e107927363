// Writes and deletes keys, using compare-and-swap for single keys, and restores deleted keys from
// history.

import { type BatchLimits, batchesOf } from "../../base/collections/batches.ts";
import {
  type Client,
  compare,
  hasReason,
  type KeyValue,
  op,
  type PortalError,
} from "../../client/index.ts";
import { keyText } from "../../operations/key-files/key-text.ts";
import type { ChangeReply, PutKeyRequest, RestoreReply } from "../api.ts";
import { maxUploadBytes } from "../limits.ts";
import { RequestError } from "./request-error.ts";

/** Maximum number of keys in one restore. Larger deletions should be restored from a backup. */
const maxRestoredKeys = 10_000;
/**
 * Limits of one restore transaction. By default, etcd allows 128 operations per transaction and 1.5
 * MiB per request.
 */
const restoreLimits: BatchLimits<KeyValue> = {
  maxItems: 50,
  maxBytes: 512 * 1024,
  sizeOf: (kv) => kv.value.length,
};
const defaultMaxRequestBytes = 1.5 * 1024 * 1024;

export async function putKey(
  client: Client,
  key: Uint8Array,
  request: PutKeyRequest,
): Promise<ChangeReply> {
  const value = await valueToPut(client, key, request);
  // An existing key keeps its lease.
  const options = request.expected > 0 ? { ignoreLease: true } : {};
  const result = await client
    .txn()
    .when(compare.modRevision(key, "=", request.expected))
    .do(op.put(key, value, options))
    .otherwise(op.get(key, { keysOnly: true }))
    .commit()
    .catch((error: unknown) => {
      throw explainSizeError(error, Buffer.byteLength(value));
    });
  if (!result.succeeded) throw conflictError(key, request.expected, result.results[0]);
  return { revision: result.revision, count: 1 };
}

async function valueToPut(client: Client, key: Uint8Array, request: PutKeyRequest) {
  if ("text" in request) return request.text;
  if ("revision" in request) return (await readExisting(client, key, request.revision)).value;
  const value = Buffer.from(request.base64, "base64");
  if (value.length <= maxUploadBytes) return value;
  throw new RequestError(413, {
    code: "too-large",
    message: `The value has ${value.length} bytes, but the dashboard accepts at most ${maxUploadBytes}.`,
    hint: "Write it with `portal put`.",
  });
}

function explainSizeError(error: unknown, bytes: number): unknown {
  // Far above the store's limit, its gRPC layer rejects the request with a generic status.
  const isTooLarge =
    hasReason(error, "requestTooLarge") ||
    (hasReason(error, "resourceExhausted") && bytes > defaultMaxRequestBytes);
  if (!isTooLarge) return error;
  return new RequestError(400, {
    code: (error as PortalError).reason,
    message: `The store does not accept a value of ${bytes} bytes: the request is too large.`,
    hint: "Raise `--max-request-bytes` on every member, or split the value. The default is 1.5 MiB.",
  });
}

/** Reads a key at `revision`, where 0 is the current one. Throws a 404 error if it is missing. */
export async function readExisting(
  client: Client,
  key: Uint8Array,
  revision: number,
): Promise<KeyValue> {
  const kv = await client.get(key, { revision });
  if (kv) return kv;
  const state = revision === 0 ? "does not exist" : `did not exist at revision ${revision}`;
  throw new RequestError(404, { code: "not-found", message: `${keyText(key)} ${state}.` });
}

export async function deleteKey(
  client: Client,
  key: Uint8Array,
  expected: number,
): Promise<ChangeReply> {
  const result = await client
    .txn()
    .when(compare.modRevision(key, "=", expected))
    .do(op.delete(key))
    .otherwise(op.get(key, { keysOnly: true }))
    .commit();
  if (!result.succeeded) throw conflictError(key, expected, result.results[0]);
  return { revision: result.revision, count: 1 };
}

export async function deletePrefix(client: Client, prefix: Uint8Array): Promise<ChangeReply> {
  const { revision, deleted } = await client.delete({ prefix });
  return { revision, count: deleted };
}

/**
 * Restores `keys` to their values just before the deletion at `revision`. Skips keys that had a
 * lease or that exist again.
 */
export async function restore(
  client: Client,
  keys: Uint8Array | { readonly prefix: Uint8Array },
  revision: number,
): Promise<RestoreReply> {
  const before = { revision: revision - 1 };
  const { count } = await client.kv.count(keys, before);
  if (count > maxRestoredKeys) {
    throw new RequestError(400, {
      code: "too-many",
      message: `Cannot restore ${count} keys: the dashboard restores at most ${maxRestoredKeys} at a time.`,
      hint: "Restore them in parts by using longer prefixes, or restore a backup.",
    });
  }
  const reply = { revision: 0, count: 0 };
  const selected =
    keys instanceof Uint8Array
      ? [await client.getAll(keys, before)]
      : client.kv.pages(keys, before);
  async function* withoutLease() {
    for await (const { kvs } of selected) yield* kvs.filter((kv) => kv.lease === 0n);
  }
  for await (const batch of batchesOf(withoutLease(), restoreLimits)) {
    const steps = batch.map((kv) =>
      client.txn().when(compare.missing(kv.key)).do(op.put(kv.key, kv.value)),
    );
    const result = await client
      .txn()
      .do(...steps)
      .commit();
    reply.revision = result.revision;
    reply.count += result.results.filter((step) => step.succeeded).length;
  }
  return { ...reply, skipped: count - reply.count };
}

function conflictError(key: Uint8Array, expected: number, now: KeyValue | undefined): RequestError {
  const name = keyText(key);
  const what =
    now === undefined
      ? `${name} was deleted after you loaded it.`
      : expected === 0
        ? `${name} already exists.`
        : `${name} was changed after you loaded it, at revision ${now.modRevision}.`;
  return new RequestError(409, {
    code: "changed",
    message: what,
    hint: "Nothing was written. Review the key's current state and try again.",
  });
}
