// The sequences that random programs run on locks, elections, leases and kept keys.

import type { Lease, LockOptions, Turn } from "../../src/client/index.ts";
import { type Actor, done, longTtlMs, type Move } from "./actor.ts";
import { kvWrites, revisionOf } from "./kv-moves.ts";

export const recipeMoves: readonly Move[] = [useLock, useLock, lead, useLease];
export const keptMoves: readonly Move[] = [keep, keep, drop];

async function useLock(actor: Actor): Promise<void> {
  const method = actor.random.pick(["lock", "lock", "tryLock"] as const);
  const lock = await acquire(actor, "lock", (options) => actor.client[method]("lock", options));
  if (lock) await writeAndRelease(actor, "unlock", lock.key, () => lock.unlock());
}

async function lead(actor: Actor): Promise<void> {
  const election = actor.client.election("election");
  const leader = await acquire(actor, "campaign", (options) => election.campaign("", options));
  if (!leader) return;
  const proclaim = () =>
    actor.call("proclaim", "publish", [leader.key], (tag) => leader.proclaim(tag).then(done));
  await Promise.all([proclaim(), proclaim()]);
  await writeAndRelease(actor, "resign", leader.key, () => leader.resign());
}

async function useLease(actor: Actor): Promise<void> {
  const lease = await grant(actor);
  if (!lease) return;
  const key = `leased/${lease.id}`;
  const put = (tag: string) => actor.client.put(key, tag, { lease }).then(revisionOf);
  if ((await actor.call("put", "put", [key], put)).error) return lease.release();
  await Promise.all([
    write(actor),
    write(actor),
    actor.call("revoke", "delete", [key], () => lease.revoke().then(done), { isPlain: true }),
    write(actor),
  ]);
}

async function acquire<Held extends Turn>(
  actor: Actor,
  name: string,
  run: (options: LockOptions) => Promise<Held | undefined>,
): Promise<Held | undefined> {
  const { holders, report } = actor.world;
  actor.lease ??= await grant(actor);
  const options =
    actor.lease && actor.random.chance(0.5) ? { lease: actor.lease } : { ttlMs: longTtlMs };
  let turn: Held | undefined;
  const wait = async () => {
    turn = await run({ ...options, timeoutMs: 3000 });
    return {};
  };
  await actor.call(name, "none", [], wait, { mayFail: true });
  if (!turn) return undefined;
  const last = holders.get(name);
  if (last && (last.held || last.revision >= turn.revision)) {
    const text = `${turn.key} got the token ${turn.revision}, while ${last.key} ${last.held ? "has" : "had"} ${last.revision}`;
    report({ property: "holders exclude each other", text });
  }
  holders.set(name, turn);
  return turn;
}

/** Releases without awaiting the guarded writes. A release that fails is repeated. */
async function writeAndRelease(
  actor: Actor,
  name: string,
  key: string,
  release: () => Promise<void>,
): Promise<void> {
  const writes = Array.from({ length: actor.random.between(1, 4) }, () => write(actor));
  // A running function may be the caller of the release, which therefore passes the updates behind it.
  const waitsFor = actor.world.history.calls
    .slice(-writes.length)
    .filter(({ isPlain, passesUpdates }) => isPlain || !passesUpdates);
  const run = () => release().then(done);
  const first = actor.call(name, "delete", [key], run, { isPlain: true, waitsFor });
  if (actor.random.chance(0.5)) writes.push(write(actor));
  if ((await first).error) await actor.call(name, "none", [], run);
  await Promise.all(writes);
}

async function grant(actor: Actor): Promise<Lease | undefined> {
  let lease: Lease | undefined;
  await actor.call("lease", "none", [], async () => {
    lease = await actor.client.lease({ ttlMs: longTtlMs });
    return {};
  });
  return lease;
}

function write(actor: Actor): Promise<unknown> {
  return actor.random.pick(kvWrites)(actor);
}

function keep(actor: Actor): Promise<unknown> {
  const key = actor.pick(`kept/${actor.name}/`);
  return actor.call("kept.put", "publish", [key], (tag) => {
    actor.keptTags.set(key, tag);
    return actor.kept.put(key, tag).then(done);
  });
}

function drop(actor: Actor): Promise<unknown> {
  const key = actor.pick(`kept/${actor.name}/`);
  actor.keptTags.set(key, "");
  return actor.call("kept.delete", "publish", [key], () => actor.kept.delete(key).then(done));
}
