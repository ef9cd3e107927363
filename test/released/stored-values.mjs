// Writes the recorded data directory `values`, with what the four adapters and typed views store.
// The real libraries drive the adapters, so the keys and values are the ones that apps have.
//
// Every recording since release 5 is checked against these schemas and values. Add new ones under
// new keys instead of changing them.
import { createRequire } from "node:module";
import { join } from "node:path";
import { promisify } from "node:util";
import { z } from "zod";
import { root } from "../../tools/support.mjs";
import { installedFromLock } from "../platforms/downloads.mjs";
import {
  createSessionStore,
  KeyvPortal,
  PortalRateLimitStore,
  portalDriver,
} from "./built-package.mjs";

/** About 100 years, so that neither a value nor its lease expires in future test runs. */
export const ttlMs = 100 * 365 * 86_400_000;

export const schemas = {
  /** The recorded users also have fields that this schema strips, and a theme that it hides. */
  user: z.object({
    id: z.string(),
    email: z.string(),
    theme: z.enum(["light", "dark"]).catch("light"),
    address: z.object({ city: z.string() }),
    devices: z.array(z.object({ id: z.number(), name: z.string() })),
  }),
  /** The default of `serial` differs on every run, so it is stable only if it was stored. */
  item: z.object({
    count: z.number(),
    unit: z.string().default("box"),
    serial: z.string().default(() => crypto.randomUUID()),
  }),
  /** The conversion of `price` from dollars to cents must never be applied twice. */
  order: z.object({
    note: z.string().trim(),
    placedAt: z.coerce.date(),
    price: z.number().transform((dollars) => dollars * 100),
    tags: z.string().transform((text) => text.split(",")),
  }),
};

/** The recorded value of `users/ann`, with its hidden fields. */
export const storedUser = {
  id: "ann",
  email: "ann@example.com",
  role: "owner",
  theme: "sepia",
  address: { city: "Oslo", floor: 3 },
  devices: [
    { id: 1, name: "phone", isTrusted: true },
    { id: 2, name: "tablet", isTrusted: false },
  ],
};

export async function storeValues(client) {
  const require = createRequire(installedFromLock(join(root, "test/interop/adapters")));
  await storeKeyvEntries(client, require);
  await storeItems(client, require("unstorage"));
  await storeSessions(client, require("express-session"));
  await storeHits(client, require("express-rate-limit"));
  await storeTypedValues(client);
}

async function storeKeyvEntries(client, require) {
  for (const name of ["keyv", "keyv-6"]) {
    const { Keyv } = require(name);
    await new Keyv(new KeyvPortal(client)).set("plain", name);
    const pages = new Keyv(new KeyvPortal(client), { namespace: `${name}/pages` });
    await pages.set("home", { title: "首页" });
    await pages.set("news", "expiring", ttlMs);
  }
}

async function storeItems(client, { createStorage }) {
  const storage = createStorage({ driver: portalDriver(client) });
  await storage.setItem("pages/home", { title: "首页" });
  await storage.setItem("pages/news", "expiring", { ttl: ttlMs / 1000 });
  await storage.setItemRaw("logo", Buffer.from([0, 32, 255]));
}

async function storeSessions(client, session) {
  const store = createSessionStore(session, client, { ttlMs });
  const save = (id, cookie) =>
    new Promise((resolve, reject) => {
      const data = { cookie: new session.Cookie(cookie), user: id };
      store.set(id, data, (error) => (error ? reject(error) : resolve()));
    });
  await save("ann", { maxAge: ttlMs });
  await save("bob", {});
  await save("cid", {});
  await store.destroy("cid");
}

async function storeHits(client, { rateLimit }) {
  const limiter = rateLimit({
    store: new PortalRateLimitStore(client, "api/login"),
    windowMs: ttlMs,
    keyGenerator: () => "ann",
    legacyHeaders: false,
  });
  for (let hit = 0; hit < 3; hit++) await promisify((next) => void limiter({}, {}, next))();
}

async function storeTypedValues(client) {
  // A newer version of the app writes all fields, and an older version then updates one of them.
  await client.typed("users/", z.looseObject({})).put("ann", { ...storedUser, email: "" });
  const users = client.typed("users/", schemas.user);
  await users.update("ann", (user) => ({ ...user, email: storedUser.email }), { hidden: "keep" });

  await client.typed("stock/", schemas.item).put("tea", { count: 3 });
  // This item predates the field `unit`.
  const earlierItem = schemas.item.omit({ unit: true });
  await client.typed("stock/", earlierItem).put("salt", { count: 1, serial: "s-1" });

  const order = { note: " urgent ", placedAt: new Date("2026-01-02"), price: 12, tags: "tea,gift" };
  await client.typed("orders/", schemas.order).put("1", order);
}
