// The steps of scripts on the four adapters. The model also states the format of their stored values.

import type { Client } from "../../../src/client/index.ts";
import { openSessions } from "../sessions.ts";
import {
  callText,
  type DrawStep,
  drawKey,
  type Library,
  type Model,
  perClient,
  ttlMs,
} from "./step.ts";

const awaited = { mustBeAwaited: true };

const keyv = stepsOn("keyv//", (client, { KeyvPortal }) => new KeyvPortal(client));
const storage = stepsOn("unstorage/", (client, { portalDriver }) => portalDriver(client));
const sessions = stepsOn("express-session/", (client, { createSessionStore }) =>
  openSessions(createSessionStore, client),
);
const limiter = stepsOn("express-rate-limit/api/", (client, { PortalRateLimitStore }) => {
  const store = new PortalRateLimitStore(client, "api");
  store.init({ windowMs: ttlMs });
  return store;
});

const increment = limiter(
  "increment",
  (store, key) => store.increment(key),
  (items, key) => {
    const totalHits = Number(items.get(key) ?? 0) + 1;
    items.set(key, `${totalHits}`);
    return { totalHits };
  },
);

/** One family of steps for each adapter. */
export const adapterSteps: readonly (readonly DrawStep[])[] = [
  [
    keyv(
      "set",
      (store, key, value) => store.set(key, value),
      (items, key, value) => items.set(key, value, false) ?? true,
    ),
    keyv(
      "setMany",
      (store, key, value) => store.setMany([{ key, value, ttl: ttlMs }]),
      (items, key, value) => items.set(key, value) ?? [true],
    ),
    keyv(
      "getMany",
      (store, key) => store.getMany([key, "b"]),
      (items, key) => [items.get(key), items.get("b")],
    ),
    keyv(
      "has",
      (store, key) => store.has(key),
      (items, key) => items.get(key) !== undefined,
    ),
    keyv(
      "delete",
      (store, key) => store.delete(key),
      (items, key) => items.delete(key),
    ),
    keyv(
      "clear",
      (store) => store.clear(),
      (items) => items.clear(),
    ),
  ],
  [
    storage(
      "setItem",
      (store, key, value) => store.setItem(key, value),
      (items, key, value) => items.set(key, value, false),
    ),
    storage(
      "setItemRaw",
      (store, key, value) => store.setItemRaw(key, Buffer.from(value), { ttl: ttlMs / 1000 }),
      (items, key, value) => items.set(key, value),
    ),
    storage(
      "getItem",
      (store, key) => store.getItem(key),
      (items, key) => items.get(key) ?? null,
    ),
    storage(
      "removeItem",
      (store, key) => store.removeItem(key),
      (items, key) => void items.delete(key),
    ),
    storage(
      "getKeys",
      (store) => store.getKeys(),
      (items) => items.keys(),
      awaited,
    ),
  ],
  [
    sessions(
      "set",
      (store, id, data) => store.set(id, { data }),
      (items, id, data) => items.set(id, JSON.stringify({ data })),
    ),
    sessions(
      "get",
      (store, id) => store.get(id),
      (items, id) => JSON.parse(items.get(id) ?? "null"),
    ),
    sessions(
      "touch",
      (store, id, data) => store.touch(id, { data }),
      () => undefined,
    ),
    sessions(
      "destroy",
      (store, id) => store.destroy(id),
      (items, id) => void items.delete(id),
    ),
    sessions(
      "all",
      (store) => store.all(),
      (items) => items.keys().map((id) => ({ id })),
      awaited,
    ),
    sessions(
      "get, destroy and set",
      async (store, id) => {
        const session = await store.get(id);
        await Promise.all([store.destroy(id), session && store.set(id, session)]);
      },
      (items, id) => void items.delete(id),
      awaited,
    ),
  ],
  [
    increment,
    increment,
    increment,
    limiter(
      "decrement",
      (store, key) => store.decrement(key),
      (items, key) =>
        items.get(key) && items.set(key, `${Math.max(0, Number(items.get(key)) - 1)}`),
    ),
    limiter(
      "get",
      (store, key) => store.get(key),
      (items, key) => items.get(key) && { totalHits: Number(items.get(key)) },
    ),
    limiter(
      "resetKey",
      (store, key) => store.resetKey(key),
      (items, key) => void items.delete(key),
    ),
  ],
];

/** Returns a function that defines the steps of one adapter. */
function stepsOn<Adapter>(prefix: string, open: (client: Client, library: Library) => Adapter) {
  const adapterOf = perClient(open);
  return (
    name: string,
    run: (adapter: Adapter, key: string, value: string) => Promise<unknown>,
    apply: (items: ReturnType<typeof itemsOf>, key: string, value: string) => unknown,
    more = {},
  ): DrawStep =>
    (random, value) => {
      const key = drawKey(random);
      return {
        text: callText(name, prefix + key, value),
        run: (...api) => run(adapterOf(...api), key, value),
        apply: (model) => apply(itemsOf(model, prefix), key, value),
        ...more,
      };
    };
}

function itemsOf(model: Model, prefix: string) {
  return {
    get: (key: string) => model.get(prefix + key)?.text.replace(/^\w+ /, ""),
    set: (key: string, value: string, expires = true) =>
      void model.put(prefix + key, `${expires ? "TIME" : "Infinity"} ${value}`, expires),
    delete: (key: string) => model.delete(prefix + key),
    clear: () => model.clear(prefix),
    keys: () => model.list(prefix).map(({ key }) => key.slice(prefix.length)),
  };
}
