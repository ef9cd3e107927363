// The calls that random programs make on plain keys and on a typed view.

import { compare, type KeyValue, op } from "../../src/client/index.ts";
import { type Actor, keysUnder, longTtlMs, type Move } from "./actor.ts";
import { type Answer, type Call, tagsOf } from "./call-history.ts";

const plain = { isPlain: true };
/** A member validates a transaction of this size in slices, and later writes must wait for it. */
const manyConditions = Array(520).fill(compare.missing("a key that no program ever writes"));

export const kvWrites = [put, put, put, update, update, updateAll, remove, putTwo, putIfUnchanged];
export const kvMoves: readonly Move[] = [...kvWrites, get, get, getAll, removeAll, failingUpdate];
export const updateMoves: readonly Move[] = [
  update,
  update,
  update,
  updateAll,
  failingUpdate,
  putIfUnchanged,
  get,
];

export const typedMoves: readonly Move[] = [
  // A put that keeps hidden fields reads first, like an update.
  (actor, id = actor.pick()) =>
    actor.call("typed.put, keeping", "put", [`typed/${id}`], (tags) =>
      actor.typed.put(id, { tags }, { ...expiry(actor), hidden: "keep" }).then(revisionOf),
    ),
  (actor, key = actor.pick()) =>
    actor.call(
      "typed.put",
      "put",
      [`typed/${key}`],
      (tags) => actor.typed.put(key, { id: key, tags }, expiry(actor)).then(revisionOf),
      plain,
    ),
  (actor, key = actor.pick()) =>
    actor.call("typed.update", "append", [`typed/${key}`], async (tag) => {
      const { current, revision } = await actor.typed.update(key, (old) => ({
        tags: tagsOf(old) + tag,
      }));
      return { revision, tags: [tagsOf(current)] };
    }),
  (actor, key = actor.pick()) =>
    actor.call(
      "typed.delete",
      "delete",
      [`typed/${key}`],
      () => actor.typed.delete(key).then(revisionOf),
      plain,
    ),
  (actor, key = actor.pick()) =>
    actor.call("typed.get", "read", [`typed/${key}`], async () => ({
      tags: [tagsOf(await actor.typed.get(key))],
    })),
];

/** An update must not wait for the function of a later one, although they could share a write. */
export function updateBeforeSlowOne(actor: Actor): Promise<unknown> {
  const key = `fresh/${actor.world.history.calls.length}`;
  const append = (isSlow: boolean) => async (tag: string) => {
    const change = (old?: KeyValue) => tagsOf(old?.text) + tag;
    return revisionOf(
      await actor.client.update(key, (old) =>
        isSlow ? actor.slowly(450, change(old)) : change(old),
      ),
    );
  };
  const isIdle = [...actor.world.history.open].every(({ client }) => client !== actor.name);
  return Promise.all([
    actor.call("update", "append", [key], append(false), isIdle ? { maxCalmMs: 400 } : {}),
    actor.call("slow update", "append", [key], append(true), { waitsForCode: true }),
  ]);
}

function put(actor: Actor): Promise<Call> {
  const key = actor.pick("kv/");
  const [options, mayFail] = drawOptions(actor);
  const run = (tag: string) => actor.client.put(key, tag, options).then(revisionOf);
  return actor.call(`put {${Object.keys(options)}}`, "put", [key], run, { ...plain, mayFail });
}

function putTwo(actor: Actor): Promise<Call> {
  const keys = actor.random.shuffle(keysUnder("kv/")).slice(1);
  const conditions = actor.random.chance(0.15) ? manyConditions : [];
  const run = (tag: string) =>
    actor.client
      .txn()
      .when(...conditions)
      .do(...keys.map((key) => op.put(key, tag, expiry(actor))))
      .commit()
      .then(revisionOf);
  return actor.call("txn", "put", keys, run, plain);
}

function putIfUnchanged(actor: Actor): Promise<Call> {
  const key = actor.pick("kv/");
  const pair = actor.pairs.get(key);
  const run = async (tag: string) => {
    const isUnchanged = compare.modRevision(key, "=", pair?.modRevision ?? 0);
    const { revision, succeeded } = await actor.client
      .txn()
      .when(isUnchanged)
      .do(op.put(key, tag))
      .commit();
    return { revision, hasChanged: succeeded };
  };
  return actor.call("guarded txn", "put", [key], run, { ...plain, guard: tagsOf(pair?.text) });
}

function remove(actor: Actor): Promise<Call> {
  const key = actor.pick("kv/");
  const run = async () => {
    const { revision, deleted } = await actor.client.delete(key);
    return { revision, hasChanged: deleted > 0 };
  };
  return actor.call("delete", "delete", [key], run, plain);
}

function removeAll(actor: Actor): Promise<Call> {
  const run = () => actor.client.delete({ prefix: "kv/" }).then(revisionOf);
  return actor.call("delete", "delete", keysUnder("kv/"), run, plain);
}

function update(actor: Actor): Promise<Call> {
  const key = actor.pick("kv/");
  const [options, mayFail] = drawOptions(actor);
  const waitMs = !mayFail && actor.random.chance(0.2) ? actor.random.between(1, 20) : 0;
  const run = async (tag: string) => {
    const change = (old?: KeyValue) => {
      const value = tagsOf(old?.text) + tag;
      return waitMs > 0 ? actor.slowly(waitMs, value) : value;
    };
    const { current, revision } = await actor.client.update(key, change, options);
    return answerOf(actor, [current], revision);
  };
  return actor.call(
    `${waitMs > 0 ? "async " : ""}update {${Object.keys(options)}}`,
    "append",
    [key],
    run,
    { mayFail, waitsForCode: waitMs > 0 },
  );
}

function updateAll(actor: Actor): Promise<Call> {
  const keys = actor.random.shuffle(keysUnder("kv/")).slice(1);
  return actor.call("updateAll", "append", keys, async (tag) => {
    const { current, revision } = await actor.client.updateAll(keys, (pairs) =>
      pairs.map((old) => tagsOf(old?.text) + tag),
    );
    return answerOf(actor, current, revision);
  });
}

/** The updates that share a write with this one must not share its error. */
function failingUpdate(actor: Actor): Promise<Call> {
  const key = actor.pick("kv/");
  const fail = () => {
    throw new Error("the function failed");
  };
  return actor.call(
    "failing update",
    "append",
    [key],
    () => actor.client.update(key, fail).then(revisionOf),
    { mayFail: true },
  );
}

function get(actor: Actor): Promise<Call> {
  const key = actor.pick("kv/");
  return actor.call("get", "read", [key], async () =>
    answerOf(actor, [await actor.client.get(key)]),
  );
}

function getAll(actor: Actor): Promise<Call> {
  const keys = keysUnder("kv/");
  return actor.call("getAll", "read", keys, async () => {
    const { kvs, revision } = await actor.client.getAll({ prefix: "kv/" });
    return answerOf(
      actor,
      keys.map((key) => kvs.find(({ keyText }) => keyText === key)),
      revision,
    );
  });
}

/** Returns the options of a write, and whether they can make it give up without a fault. */
function drawOptions(actor: Actor): [object, boolean] {
  const { random } = actor;
  if (random.chance(0.9)) return [expiry(actor), false];
  const ms = random.between(1, random.pick([15, 1500]));
  return [
    {
      ...expiry(actor),
      ...(random.chance(0.5) ? { timeoutMs: ms } : { signal: AbortSignal.timeout(ms) }),
    },
    true,
  ];
}

function expiry({ random }: Actor): { ttlMs?: number; sharesLease?: boolean } {
  return random.pick([{}, {}, {}, { ttlMs: longTtlMs }, { ttlMs: longTtlMs, sharesLease: true }]);
}

function answerOf(
  actor: Actor,
  pairs: readonly (KeyValue | undefined)[],
  revision?: number,
): Answer {
  for (const pair of pairs)
    if (pair && actor.random.chance(0.6)) actor.pairs.set(pair.keyText, pair);
  return {
    revision,
    tags: pairs.map((pair) => tagsOf(pair?.text)),
    modRevisions: pairs.map((pair) => pair?.modRevision),
  };
}

export function revisionOf({ revision }: { readonly revision: number }): Answer {
  return { revision };
}
