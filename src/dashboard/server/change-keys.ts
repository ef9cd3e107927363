// Writes and deletes keys, using compare-and-swap for single keys, and restores deleted keys from
// history.

import {
  type Client,
  compare,
  hasReason,
  isCompacted,
  type KeyValue,
  op,
  type PortalError,
} from "../../client/index.ts";
import { platform } from "../../io/platform/platform.ts";
import { displayText } from "../../operations/key-files/byte-string.ts";
import { keyText } from "../../operations/key-files/key-text.ts";
import { applyRevert } from "../../operations/revert/apply-revert.ts";
import { currentHeader, type KeyScope } from "../../operations/revert/key-scope.ts";
import { storeState } from "../../operations/revert/past-state.ts";
import { planRevert } from "../../operations/revert/plan-revert.ts";
import { deletedKeys } from "../../operations/revert/replay-changes.ts";
import type { ChangeReply, PutKeyRequest, RestoreReply } from "../api.ts";
import { maxUploadBytes } from "../limits.ts";
import { RequestError } from "./request-error.ts";

/** Maximum number of keys in one restore. `portal revert` has no such limit. */
const maxRestoredKeys = 10_000;
/** After this time, a restore continues with the later deletions that it has found so far. */
const maxHistoryWaitMs = 5_000;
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
 * Restores the keys that were deleted at `revision`, by the rules of `portal revert`. It skips keys
 * that have changed since, or whose lease has ended.
 */
export async function restore(
  client: Client,
  scope: KeyScope,
  revision: number,
): Promise<RestoreReply> {
  const past = storeState(client, scope, revision - 1);
  const flag = scope.isPrefix ? "--prefix" : "--only-key";
  const command = `portal revert ${revision} ${flag} ${platform.shellWord(displayText(scope.key))}`;
  try {
    const count = await past.count();
    if (count > maxRestoredKeys) {
      throw new RequestError(400, {
        code: "too-many",
        message: `Cannot restore ${count} keys: the dashboard restores at most ${maxRestoredKeys} at a time.`,
        hint: `Run: ${command}`,
      });
    }
    const current = (await currentHeader(client, scope)).revision;
    const steps = planRevert(
      { scope, goal: { kind: "undelete" }, revision: current },
      { client, past },
    );
    const since = { first: revision + 1, last: current, maxWaitMs: maxHistoryWaitMs };
    const deletedSince = await deletedKeys(client, scope, since);
    const { written, revisions, failure } = await applyRevert(client, steps, { deletedSince });
    if (failure) throw failure;
    return { revision: revisions.last, count: written, skipped: count - written };
  } catch (error) {
    if (!isCompacted(error)) throw error;
    throw new RequestError(410, {
      code: "compacted",
      message: "The deleted keys have been compacted, so only a backup still has them.",
      hint: `Run: ${command} --from BACKUPS`,
    });
  }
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
