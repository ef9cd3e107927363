// The entry point `portal-kv/express-session`, a store for express-session.
//
// Invariant: a session that was destroyed never comes back. A slow request may hold
// it while another request logs out, and express-session then saves it with the same `set` that
// creates a session. The store therefore remembers which session objects it has returned or saved,
// and writes those only if their key still exists. The key outlasts the session's expiry by a grace
// period, so that a request which loaded the session in time can still save it.
//
// express-session touches a session on every request that does not save it. Each write would sync the
// disk and add the whole session to the store's history, only to move its expiry by a few seconds. A
// write therefore adds a slack of 1% of the idle time, up to a minute, and a touch does nothing while
// the stored expiry suffices. A session never ends early, and ends late by at most the slack.

import { Kind } from "../base/options/option-rules.ts";
import type { KeyspaceClient } from "../client/keyspace-client.ts";
import { deleteKey } from "../client/kv/update.ts";
import { adapterRules, ExpiringKeys, type Item } from "./expiring-keys.ts";

/** Controls when the sessions of `createSessionStore` expire. */
export interface SessionStoreOptions {
  /** How long an idle session lives if its cookie has no `maxAge`. Defaults to one day. */
  readonly ttlMs?: number;
  /** Makes only a save extend a session, so that a request that just reads it writes nothing. */
  readonly disableTouch?: boolean;
}

/** The methods that express-session's `Store` leaves optional. */
export interface SessionStoreMethods<Session> {
  /** Reads every session that has not expired. */
  all(
    callback: (
      error: unknown,
      sessions?: (Session & {
        /** The ID under which the session is stored. */
        id: string;
      })[],
    ) => void,
  ): void;
  /** Counts the sessions that have not expired, which requires reading all of them. */
  length(callback: (error: unknown, length?: number) => void): void;
  /** Deletes every session. */
  clear(callback?: (error?: unknown) => void): void;
  /**
   * Extends a session and updates only its cookie. It writes nothing while the stored expiry
   * suffices.
   */
  touch(id: string, session: Session, callback?: (error?: unknown) => void): void;
}

/** The part of express-session's `Store` class that Portal's store builds on. */
export interface BaseSessionStore<Session> {
  /** Turns stored data into the session object of a request. */
  createSession(request: never, session: Session): object;
}

type Origin = Readonly<{ id: string; item?: Item | undefined; created?: Promise<void> }>;
type Stored = { cookie?: { expires?: Date | string | null; originalMaxAge?: number | null } };

const rules = adapterRules({ disableTouch: Kind.boolean });
const dayMs = 86_400_000;
const graceMs = 600_000;

/**
 * Returns a store that keeps sessions under `express-session/`. It never closes the client. The
 * first argument is the express-session module, whose `Store` class it extends.
 *
 * ```ts
 * app.use(session({ store: createSessionStore(session, client), secret, resave: false }));
 * ```
 */
export function createSessionStore<Store, Session>(
  module: {
    /** The base class of session stores, which express-session exports. */
    readonly Store: abstract new () => Store & BaseSessionStore<Session>;
  },
  client: KeyspaceClient,
  options: SessionStoreOptions = {},
): SessionStoreMethods<Session> & Store {
  if (typeof module?.Store !== "function")
    throw new TypeError("Cannot create the store: pass express-session and then the client");
  const keys = new ExpiringKeys(client, "express-session/", graceMs);
  const { ttlMs, disableTouch } = rules.read(options) ?? {};
  const defaultMs = ttlMs ?? dayMs;
  const store = new (module.Store as new () => Store & BaseSessionStore<Stored>)();
  const { createSession } = store;
  /** The ID and the item with which each session object was last loaded or saved. */
  const origins = new WeakMap<object, Origin | undefined>();
  /** A spread copy of a session is recognized by its cookie. */
  const load = (session: Stored, origin: Origin | undefined) => {
    for (const one of [session, session?.cookie]) if (one) origins.set(Object(one), origin);
    return session;
  };
  /** Unlike a plain delete, an update continues on another member if one fails. */
  const destroy = async (id: string) => void (await keys.update(id, 0, () => deleteKey));
  /** A second save of the same object is conditional, even while this one is in flight. */
  const create = (id: string, session: Stored, json: string, ttlMs: number) => {
    const created = keys.set(id, json, ttlMs);
    origins.set(session, { id, created });
    created.catch(() => origins.delete(session));
    return created;
  };
  /** Writes a whole session, or for a touch only its cookie, so that it cannot undo another save. */
  const write = async (id: string, session: Stored, isTouch: boolean) => {
    const { cookie } = session;
    const slackMs = slackOf(cookie?.expires ? cookie.originalMaxAge : defaultMs);
    const nowMs = Date.now();
    const idleAtMs = cookie?.expires ? new Date(cookie.expires).getTime() : nowMs + defaultMs;
    const expiresAtMs = idleAtMs + slackMs;
    const origin = [origins.get(session), origins.get(Object(cookie))].find((it) => it?.id === id);
    const spareMs = Number(origin?.item?.expiresAtMs) - idleAtMs;
    if (isTouch && (disableTouch || (spareMs >= 0 && spareMs <= slackMs))) return;
    const json = isTouch ? undefined : JSON.stringify(session);
    const change = (old?: Item) =>
      old && (origin || old.expiresAtMs > nowMs)
        ? { value: json ?? JSON.stringify({ ...parse(old.value), cookie }), expiresAtMs }
        : undefined;
    if (json && !origin) return create(id, session, json, expiresAtMs - nowMs);
    if (expiresAtMs <= nowMs) return destroy(id);
    const item = await keys.update(id, expiresAtMs - nowMs, change, { guess: origin?.item });
    // The key may be missing because the first save failed, and then this one must not report success.
    if (!item) await origin?.created;
    if (origin && origins.has(session)) origins.set(session, { id, item });
  };
  return Object.assign(store, {
    createSession: (request: never, data: Stored) =>
      load(createSession.call(store, request, data), origins.get(data)),
    get: withCallback(async (id: string) => {
      const item = await keys.get(id);
      return item ? load(parse(item.value), { id, item }) : null;
    }),
    set: withCallback((id: string, session: Stored) => write(id, session, false)),
    touch: withCallback((id: string, session: Stored) => write(id, session, true)),
    destroy: withCallback(destroy),
    clear: withCallback(() => keys.clear()),
    all: withCallback(async () => {
      const sessions = [];
      for await (const [id, value] of keys.entries())
        sessions.push(load({ ...parse(value), id } as Stored, { id }));
      return sessions;
    }),
    length: withCallback(async () => {
      let count = 0;
      for await (const _ of keys.entries()) count++;
      return count;
    }),
  }) as never;
}

function slackOf(idleMs: number | null | undefined): number {
  return Math.floor(Math.max(0, Math.min(60_000, (idleMs ?? 0) / 100)));
}

function parse(value: Buffer): Stored {
  return JSON.parse(value.toString());
}

/**
 * Adds an optional callback after the function's parameters. Without one, a failure is a process
 * warning, because `req.session.destroy()` discards the promise and must not crash the process.
 */
function withCallback(work: (...values: never[]) => Promise<unknown>) {
  return (...values: never[]) => {
    const callback = values[work.length] as
      | ((error: unknown, result?: unknown) => void)
      | undefined;
    const result = work(...values);
    result.then((value) => callback?.(null, value), callback ?? process.emitWarning);
    return result;
  };
}
