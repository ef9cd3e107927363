// Lists leases with their keys, and finds the locks and elections that use them. In the lock recipe
// that etcd and Portal's client share, each contender creates a key NAME/LEASE attached to its
// lease, and the oldest key holds the lock. The leases therefore lead to every lock without a scan
// of the key space.

import { mapConcurrently } from "../../base/async/concurrently.ts";
import type { Client, LeaseTimeToLive } from "../../client/index.ts";
import { keyText } from "../../operations/key-files/key-text.ts";
import { maxConcurrentReads, undefinedIfDenied } from "../../operations/key-files/secret-keys.ts";
import type { Contender, LeasesView, LeaseView, LocksView, LockView } from "../api.ts";
import { leaseText, valueView } from "./values.ts";

const maxLeases = 2_000;
const maxKeysPerLease = 100;
const maxPreviewBytes = 256;

export async function readLeases(client: Client): Promise<LeasesView> {
  const { leases, count } = await inspectLeases(client);
  const views = leases.map(
    (lease): LeaseView => ({
      id: leaseText(lease.id),
      ttlSeconds: lease.ttlMs / 1000,
      grantedTtlSeconds: lease.grantedTtlMs / 1000,
      keys: lease.keys.slice(0, maxKeysPerLease).map(keyText),
      keyCount: lease.keys.length,
    }),
  );
  return { leases: views, count };
}

export async function readLocks(client: Client): Promise<LocksView> {
  const { leases, count } = await inspectLeases(client);
  const lockKeys = leases.flatMap((lease) =>
    lease.keys.flatMap((key) => (isLockKey(key, lease.id) ? [{ key, lease }] : [])),
  );
  const contenders = await mapConcurrently(lockKeys, maxConcurrentReads, async ({ key, lease }) => {
    const kv = await client.get(key);
    if (!kv) return undefined;
    const value = valueView(kv.value, maxPreviewBytes);
    return {
      key: keyText(key),
      lease: leaseText(lease.id),
      ttlSeconds: lease.ttlMs / 1000,
      value: "text" in value ? value.text : `${value.bytes} bytes`,
      createRevision: kv.createRevision,
    } satisfies Contender;
  });
  return { locks: lockViews(contenders), complete: leases.length === count };
}

function lockViews(contenders: readonly (Contender | undefined)[]): LockView[] {
  const queues = new Map<string, Contender[]>();
  for (const contender of contenders) {
    if (!contender) continue;
    const name = contender.key.slice(0, contender.key.lastIndexOf("/"));
    const queue = queues.get(name);
    if (queue) queue.push(contender);
    else queues.set(name, [contender]);
  }
  return [...queues]
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map(([name, queue]) => {
      queue.sort((a, b) => a.createRevision - b.createRevision);
      const [holder, ...waiting] = queue as [Contender, ...Contender[]];
      // Lock keys have empty values, whereas election candidates store a value.
      const kind = queue.some(({ value }) => value !== "") ? "election" : "lock";
      return { name, kind, holder, waiting };
    });
}

function isLockKey(key: Uint8Array, lease: bigint): boolean {
  const suffix = `/${leaseText(lease)}`;
  return (
    key.length > suffix.length &&
    Buffer.from(key.subarray(-suffix.length)).toString("latin1") === suffix
  );
}

async function inspectLeases(client: Client) {
  const { ids } = await client.leases.list();
  const found = await mapConcurrently(ids.slice(0, maxLeases), maxConcurrentReads, (id) =>
    timeToLive(client, id),
  );
  // A lease that expired after it was listed reports a negative TTL.
  const leases = found.filter((lease) => lease.ttlMs >= 0);
  return { leases, count: ids.length - (found.length - leases.length) };
}

/** Returns a lease's TTL and keys. The keys are omitted if the user may not read all of them. */
async function timeToLive(client: Client, id: bigint): Promise<LeaseTimeToLive> {
  const withKeys = await client.leases.timeToLive(id, { keys: true }).catch(undefinedIfDenied);
  return withKeys ?? client.leases.timeToLive(id);
}
