// Writes and deletes keys, using compare-and-swap for single keys, and restores deleted keys from
// history.

import { type Client, compare, type KeyValue, op } from "../../client/index.ts";
import type { ChangeReply, PutKeyRequest, RestoreReply } from "../api.ts";
import { keyText } from "../key-text.ts";
import { RequestError } from "./request-error.ts";

/** Maximum number of keys in one restore. Larger deletions should be restored from a backup. */
const maxRestoredKeys = 10_000;
/**
 * Limits of one restore transaction. By default, etcd allows 128 operations per transaction and 1.5
 * MiB per request.
 */
const maxBatchKeys = 50;
const maxBatchBytes = 512 * 1024;

export async function putKey(
  client: Client,
  key: Uint8Array,
  request: PutKeyRequest,
): Promise<ChangeReply> {
  const value = "text" in request ? request.text : Buffer.from(request.base64, "base64");
  // An existing key keeps its lease.
  const options = request.expected > 0 ? { ignoreLease: true } : {};
  const result = await client
    .txn()
    .when(compare.modRevision(key, "=", request.expected))
    .do(op.put(key, value, options))
    .otherwise(op.get(key, { keysOnly: true }))
    .commit();
  if (!result.succeeded) throw conflictError(key, request.expected, result.results[0]);
  return { revision: result.revision, count: 1 };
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
  const reply = { revision: 0, count: 0, skipped: 0 };
  let batch: KeyValue[] = [];
  let bytes = 0;
  const flush = async () => {
    if (batch.length === 0) return;
    const steps = batch.map((kv) =>
      client.txn().when(compare.missing(kv.key)).do(op.put(kv.key, kv.value)),
    );
    const result = await client
      .txn()
      .do(...steps)
      .commit();
    if (!result.succeeded) return;
    reply.revision = result.revision;
    for (const step of result.results) step.succeeded ? reply.count++ : reply.skipped++;
    [batch, bytes] = [[], 0];
  };
  const selected =
    keys instanceof Uint8Array
      ? [await client.getAll(keys, before)]
      : client.kv.pages(keys, before);
  for await (const page of selected) {
    for (const kv of page.kvs) {
      if (kv.lease !== 0n) {
        reply.skipped++;
        continue;
      }
      if (batch.length === maxBatchKeys || bytes + kv.value.length > maxBatchBytes) await flush();
      batch.push(kv);
      bytes += kv.value.length;
    }
  }
  await flush();
  return reply;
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
