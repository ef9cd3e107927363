// Reads a past state from backups, in one pass over their changes. The changes in the scope are
// copied to a spool, and memory holds only the position of each key's latest version.
//
// Revisions and leases mean nothing outside their cluster, so the backups must be the store's own.
// IDs do not prove that, because members with the same settings get the same IDs. Some of the
// store's keys are therefore compared with the backups as well.

import { createHash } from "node:crypto";
import { latin1 } from "../../base/bytes.ts";
import type { Client } from "../../client/client.ts";
import { isCompacted } from "../../client/errors.ts";
import { KeyValueView } from "../../wire/key-value.ts";
import type { BackupHistory } from "../backup/backup-history.ts";
import { isSameCluster } from "../backup/chain.ts";
import { type ByteString, displayText } from "../key-files/byte-string.ts";
import { undefinedIfDenied } from "../key-files/secret-keys.ts";
import { currentHeader, isInScope, type KeyScope, selectorOf } from "./key-scope.ts";
import type { PastState, PastValue } from "./past-state.ts";
import { otherHistoryError } from "./plan-revert.ts";
import { ValueReader } from "./read-values.ts";
import type { Spool } from "./spool.ts";

/** This many keys are compared from the start of the scope, and as many from the start of the store. */
const maxSamples = 32;

export interface BackupStateOptions {
  readonly scope: KeyScope;
  /** The revision of the state. The changes after it are kept up to the history's revision. */
  readonly revision: number;
  /** Accepts the backups of any cluster. */
  readonly isForeign: boolean;
  readonly onProgress?: (bytes: number, totalBytes: number) => void;
}

export interface BackupStateDependencies {
  readonly client: Client;
  readonly history: BackupHistory;
  readonly spool: Spool;
}

/** Rejects with an OperationError if the backups are damaged or are not the store's own. */
export async function backupState(
  { scope, revision, isForeign, onProgress }: BackupStateOptions,
  { client, history, spool }: BackupStateDependencies,
): Promise<PastState> {
  if (!isForeign) await checkIdentity(client, scope, history);
  const samples = isForeign ? new Map<ByteString, string>() : await sample(client, scope, revision);
  const found = new Map<ByteString, string | undefined>();
  const versions = new Map<ByteString, { position: number; modRevision: number }>();
  const later: { key: ByteString; changedAt: number; isDeletion: boolean }[] = [];
  const view = new KeyValueView();
  await history.read({
    visit(changedAt, isDeletion, row) {
      const { keyStart, keyEnd, valueStart, valueEnd } = view.read(row, 0, row.length);
      const key = row.latin1Slice(keyStart, keyEnd);
      if (changedAt <= revision && samples.has(key))
        found.set(key, fingerprint(changedAt, row.subarray(valueStart, valueEnd)));
      // The row that marks a bumped revision has no key.
      if (key === "" || !isInScope(scope, key)) return;
      if (changedAt > revision) later.push({ key, changedAt, isDeletion });
      else if (isDeletion) versions.delete(key);
      else versions.set(key, { position: spool.append(row), modRevision: changedAt });
    },
    drain: () => spool.drain(),
    onProgress,
  });
  for (const [key, expected] of samples) {
    if (found.get(key) !== expected)
      throw otherHistoryError(`"${displayText(key)}" differs at revision ${revision}`);
  }
  return {
    revision,
    isForeign,
    count: async () => versions.size,
    async *keys() {
      for (const key of [...versions.keys()].sort())
        yield { key, modRevision: versions.get(key)?.modRevision as number };
    },
    async *values(keys): AsyncGenerator<PastValue | undefined, undefined> {
      for (const key of keys) {
        const version = key === undefined ? undefined : versions.get(key);
        yield version && decodeValue(await spool.read(version.position));
      }
    },
    async forEachChange(last, visit) {
      for (const { key, changedAt, isDeletion } of later)
        if (changedAt <= last) visit(key, changedAt, isDeletion);
    },
  };
}

async function checkIdentity(client: Client, scope: KeyScope, history: BackupHistory) {
  const { clusterId, revision } = await currentHeader(client, scope);
  const { identity, path } = history;
  const members = identity.id === undefined ? (await client.cluster.memberList()).members : [];
  const own = { id: clusterId.toString(16), memberIds: members.map(({ id }) => id.toString(16)) };
  if (!isSameCluster(identity, own)) {
    throw otherHistoryError(
      identity.id === undefined
        ? `${path} names none of this cluster's members`
        : `the chain of ${path} has the cluster ID ${identity.id}, not ${own.id}`,
    );
  }
  if (history.revision > revision)
    throw otherHistoryError(`it has revision ${history.revision}, but the store is at ${revision}`);
}

/** Returns the fingerprints of some keys whose version at `revision` the store still has. */
async function sample(client: Client, scope: KeyScope, revision: number) {
  const samples = new Map<ByteString, string>();
  const readAt = async (at: number) => {
    for (const selector of [selectorOf(scope), { prefix: "" }]) {
      const options = { revision: at, keysOnly: true, limit: maxSamples };
      const { kvs = [] } = (await client.getAll(selector, options).catch(undefinedIfDenied)) ?? {};
      const requests = kvs.map(({ key }) => ({ key: latin1(key), revision: at }));
      for await (const kv of new ValueReader(client).read(requests)) {
        if (kv && kv.modRevision <= revision)
          samples.set(latin1(kv.key), fingerprint(kv.modRevision, kv.value));
      }
    }
  };
  await readAt(revision).catch((error) => (isCompacted(error) ? readAt(0) : Promise.reject(error)));
  return samples;
}

function fingerprint(modRevision: number, value: Uint8Array): string {
  return `${modRevision} ${createHash("sha256").update(value).digest("base64")}`;
}

function decodeValue(row: Buffer) {
  const { valueStart, valueEnd, lease } = new KeyValueView().read(row, 0, row.length);
  return { value: row.subarray(valueStart, valueEnd), lease };
}
