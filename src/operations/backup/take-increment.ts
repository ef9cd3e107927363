// Takes an increment from a running Portal or etcd server by watching all keys from the previous
// backup's revision to the current one. It fails if the previous backup came from another server,
// if the needed history has been compacted, or if a majority of the voters has other changes.

import { createHash } from "node:crypto";
import { dirname } from "node:path";
import type { Client } from "../../client/client.ts";
import { CompactedError, hasReason } from "../../client/errors.ts";
import { allKeys } from "../../client/kv/key-range.ts";
import type { WatchBatch } from "../../client/watch/watch-event.ts";
import { type Disk, systemDisk } from "../../io/disk/disk.ts";
import { makeDurableFolder } from "../../io/disk/durable-folder.ts";
import { BackupError, HistoryCompactedError, SourceError } from "./backup-errors.ts";
import type { Sample } from "./full-backup.ts";
import {
  type BackupLease,
  encodeEvent,
  type IncrementEnd,
  type Predecessor,
} from "./increment-format.ts";
import type { IncrementInfo } from "./increment-reader.ts";
import { IncrementWriter, MissingHistoryError } from "./increment-writer.ts";
import { type Answer, askMajority, type Source, type Verdict } from "./majority.ts";
import { refuseOutvoted } from "./snapshot-hash.ts";

/** The backup or revision that an increment continues from. */
export interface IncrementBase extends Pick<IncrementEnd, "term" | "isConfirmed"> {
  readonly since: number;
  readonly previous?: Predecessor;
  /** The predecessor's cluster ID. Only increments record it. */
  readonly clusterId?: string;
  /** The latest changes in the predecessor, used to check that it came from the same server. */
  readonly samples?: readonly Sample[];
}

export interface IncrementRequest extends IncrementBase {
  readonly path: string;
  readonly nowMs: () => number;
  readonly onProgress?: (revision: number, lastRevision: number) => void;
}

export interface TakenIncrement extends Omit<IncrementInfo, "header"> {
  readonly since: number;
  readonly clusterId: string;
  /** The verdict on this increment's own changes. */
  readonly verdict: Verdict;
}

/** The server's history does not continue the previous backup. */
export class OtherStoreError extends SourceError {
  override readonly name = "OtherStoreError";
}

const leaseLookupConcurrency = 32;
const reconnectTimeoutMs = 15_000;
const fullBackupHint = "start a new chain with a full backup: portal backup full <file>";

/**
 * Takes an increment, or resolves to undefined if nothing has changed. Rejects with a BackupError
 * or a client error.
 */
export async function takeIncrement(
  source: Source,
  request: IncrementRequest,
  disk: Disk = systemDisk,
): Promise<TakenIncrement | undefined> {
  const { client } = source;
  const { since, path, previous, term, onProgress } = request;
  const { last, clusterId } = await checkSameStore(client, request);
  const time = new Date(request.nowMs()).toISOString();
  if (last === since) return undefined;
  const authRevision = await authRevisionOf(client);
  const leases = await activeLeases(client);
  await makeDurableFolder(disk, dirname(path));
  const writer = await IncrementWriter.create(disk, path, {
    format: 1,
    clusterId,
    since,
    ...(previous && { previous }),
  });
  try {
    const own = await readChanges(client, since, last, async (batch) => {
      await writer.add(batch, last);
      onProgress?.(writer.revision - since, last - since);
    });
    if (writer.revision !== last) throw new MissingHistoryError(writer.revision + 1, last);
    // HashKV would read the whole store, so the other voters send the same changes instead.
    const verdict = await askMajority(source, {
      own,
      revision: last,
      sizeBytes: writer.sizeBytes,
      ask: (member) => readChanges(member, since, last),
      expected: async () => own.hash,
    }).then(refuseOutvoted);
    const isConfirmed = verdict.kind === "confirmed" && request.isConfirmed;
    const { sha256, end } = await writer.finish(leases, { time, authRevision, term, isConfirmed });
    return { path, since, clusterId, sha256, end, sizeBytes: writer.sizeBytes, verdict };
  } catch (error) {
    await writer.abort();
    throw toBackupError(error, since);
  }
}

/** Watches the changes after `since` up to `last`, and resolves to their hash. */
async function readChanges(
  client: Client,
  since: number,
  last: number,
  onBatch?: (batch: WatchBatch) => Promise<void>,
): Promise<Answer> {
  const hash = createHash("sha256");
  const reconnect = new ReconnectTimeout();
  const watcher = client.watch(allKeys, {
    startRevision: since + 1,
    signal: reconnect.signal,
    onInterrupted: (error) => reconnect.start(error),
  });
  try {
    for await (const batch of watcher.batches()) {
      reconnect.end();
      await onBatch?.(batch);
      for (const event of batch.events.filter(({ revision }) => revision <= last)) {
        const { key, value } = encodeEvent(event, 0);
        hash.update(key).update(value);
      }
      if (batch.revision >= last)
        return { header: batch.header, hash: hash.digest("hex"), compactRevision: 0 };
    }
    throw new BackupError("the watch has ended early");
  } catch (error) {
    // If the reconnect timed out, report the connection error instead of the abort.
    throw reconnect.reason ?? error;
  } finally {
    reconnect.end();
  }
}

/**
 * Aborts the watch if it stays disconnected for too long. Otherwise the client would try to
 * reconnect forever.
 */
class ReconnectTimeout {
  readonly #abort = new AbortController();
  #timer: NodeJS.Timeout | undefined;

  get signal(): AbortSignal {
    return this.#abort.signal;
  }

  get reason(): unknown {
    return this.#abort.signal.reason;
  }

  start(error: unknown): void {
    this.#timer ??= setTimeout(() => this.#abort.abort(error), reconnectTimeoutMs);
  }

  end(): void {
    clearTimeout(this.#timer);
    this.#timer = undefined;
  }
}

/** Resolves to the server's revision, cluster ID and term. Rejects with an OtherStoreError. */
export async function checkSameStore(
  client: Client,
  { since, clusterId, samples, previous }: IncrementBase,
): Promise<{ readonly last: number; readonly clusterId: string; readonly term: number }> {
  // A linearizable read returns the cluster's current revision.
  const { header } = await client.kv.count("\0");
  const last = header.revision;
  const foundClusterId = header.clusterId.toString(16);
  const before = previous ? `the backup ${previous.file}` : `revision ${since}`;
  if (clusterId !== undefined && clusterId !== foundClusterId) {
    throw new OtherStoreError(
      `the server does not match ${before}: its cluster ID is ${foundClusterId}, not ${clusterId}`,
      `check --endpoints, or ${fullBackupHint}`,
    );
  }
  if (last < since) {
    throw new OtherStoreError(
      `the server is at revision ${last}, but ${before} ends at revision ${since}: it is a different server or was restored`,
      `check --endpoints, or ${fullBackupHint}`,
    );
  }
  for (const sample of samples ?? []) {
    if (!(await matchesSample(client, sample, since))) {
      throw new OtherStoreError(
        `the server does not match ${before}: key ${JSON.stringify(sample.key.toString())} differs at revision ${since}`,
        `check --endpoints, or ${fullBackupHint}`,
      );
    }
  }
  return { last, clusterId: foundClusterId, term: header.raftTerm };
}

async function matchesSample(client: Client, sample: Sample, since: number): Promise<boolean> {
  try {
    const found = await client.get(sample.key, { revision: since });
    if (sample.value === undefined) return found === undefined;
    return found?.modRevision === sample.revision && sample.value.equals(found.value);
  } catch (error) {
    // The sample cannot be checked. If the needed history is compacted too, the watch will fail.
    if (error instanceof CompactedError) return true;
    throw error;
  }
}

/** Resolves to 0 for etcd 3.4, which cannot report whether its users and roles have changed. */
export function authRevisionOf(client: Client): Promise<number> {
  return client.auth.status().then(
    ({ authRevision }) => authRevision,
    (error) => (hasReason(error, "unimplemented") ? 0 : Promise.reject(error)),
  );
}

async function activeLeases(client: Client): Promise<BackupLease[]> {
  const { ids } = await client.leases.list();
  const leases: BackupLease[] = [];
  for (let at = 0; at < ids.length; at += leaseLookupConcurrency) {
    const some = ids.slice(at, at + leaseLookupConcurrency);
    const found = await Promise.all(some.map((id) => client.leases.timeToLive(id)));
    for (const { id, ttlMs, grantedTtlMs } of found) {
      if (ttlMs < 0) continue; // The lease ended after it was listed.
      leases.push({ id: id.toString(16), ttlSeconds: grantedTtlMs / 1000 });
    }
  }
  return leases;
}

function toBackupError(error: unknown, since: number): unknown {
  if (error instanceof CompactedError) {
    const from = error.compactRevision;
    const gone = from > 0 ? `revisions ${since + 1} to ${from - 1}` : `changes after ${since}`;
    return new HistoryCompactedError(
      `the server has compacted ${gone}, which no backup contains`,
      `${fullBackupHint}; then take increments more often than the server compacts`,
    );
  }
  if (error instanceof MissingHistoryError) {
    return new BackupError(`the server's history has a gap: ${error.message}`, fullBackupHint);
  }
  return error;
}
