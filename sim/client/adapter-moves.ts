// The calls that random programs make through the four adapters.

import { type Actor, done, keysUnder, longTtlMs, type Move } from "./actor.ts";
import { type Answer, tagsOf } from "./call-history.ts";

const setInKeyv: Move = (actor, key = actor.pick()) =>
  actor.call("keyv.set", "put", [`keyv//${key}`], (tag) =>
    actor.keyv.set(key, tag, actor.random.pick([longTtlMs, undefined])).then(done),
  );

export const keyvMoves: readonly Move[] = [
  setInKeyv,
  setInKeyv,
  (actor, key = actor.pick()) =>
    actor.call("keyv.get", "read", [`keyv//${key}`], () => actor.keyv.get(key).then(found)),
  (actor, key = actor.pick()) =>
    actor.call("keyv.delete", "delete", [`keyv//${key}`], async () => ({
      hasChanged: await actor.keyv.delete(key),
    })),
  (actor) =>
    actor.call("keyv.clear", "delete", keysUnder("keyv//"), () => actor.keyv.clear().then(done)),
];

export const storageMoves: readonly Move[] = [
  (actor, key = actor.pick()) =>
    actor.call("setItem", "put", [`unstorage/${key}`], (tag) =>
      actor.storage.setItem(key, tag, { ttl: actor.random.pick([0, longTtlMs / 1000]) }).then(done),
    ),
  (actor, key = actor.pick()) =>
    actor.call("getItem", "read", [`unstorage/${key}`], () =>
      actor.storage.getItem(key).then(found),
    ),
  (actor, key = actor.pick()) =>
    actor.call("removeItem", "delete", [`unstorage/${key}`], () =>
      actor.storage.removeItem(key).then(done),
    ),
];

export const sessionMoves: readonly Move[] = [
  loadSession,
  saveSession,
  saveSession,
  createSession,
  (actor, id = actor.pick()) => Promise.all([createSession(actor, id), loadSession(actor, id)]),
  (actor, id = actor.pick()) =>
    actor.call("sessions.destroy", "delete", [`express-session/${id}`], () =>
      actor.sessions.destroy(id).then(done),
    ),
  (actor) =>
    actor.call("sessions.all", "read", keysUnder("express-session/"), async () => {
      const all = await actor.sessions.all();
      for (const session of all) actor.loadedSessions.set(session.id, session);
      return { tags: keysUnder("").map((name) => tagsOf(all.find(({ id }) => id === name))) };
    }),
];

export const limiterMoves: readonly Move[] = [
  (actor, key = actor.pick()) =>
    actor.call("increment", "count", [actor.limiter.prefix + key], async () => ({
      count: (await actor.limiter.increment(key)).totalHits,
    })),
];

function createSession(actor: Actor, id = actor.pick()): Promise<unknown> {
  return actor.call("sessions.set", "put", [`express-session/${id}`], (data) =>
    actor.sessions.set(id, { data }).then(done),
  );
}

function loadSession(actor: Actor, id = actor.pick()): Promise<unknown> {
  return actor.call("sessions.get", "read", [`express-session/${id}`], async () => {
    const session = await actor.sessions.get(id);
    if (session) actor.loadedSessions.set(id, session);
    return found(session);
  });
}

function saveSession(actor: Actor): Promise<unknown> {
  const id = actor.random.pick([actor.pick(), ...actor.loadedSessions.keys()]);
  const session = actor.loadedSessions.get(id);
  if (!session) return loadSession(actor);
  return actor.call("sessions.set, loaded", "save", [`express-session/${id}`], (data) =>
    actor.sessions.set(id, Object.assign(session, { data })).then(done),
  );
}

function found(value: unknown): Answer {
  return { tags: [tagsOf(value)] };
}
