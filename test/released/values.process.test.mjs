// The current adapters and typed views must read and update the values that each release stored (see
// stored-values.mjs). These tests call the adapters as their libraries do, because the libraries
// are installed only for test/interop/adapters.
import { existsSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import {
  createSessionStore,
  KeyvPortal,
  Portal,
  PortalRateLimitStore,
  portalDriver,
} from "./built-package.mjs";
import { patienceMs, releases } from "./releases.mjs";
import { unpackFolder } from "./stored-data.mjs";
import { schemas, storedUser, ttlMs } from "./stored-values.mjs";

for (const { number, folder } of releases()) {
  const packed = join(folder, "data/values");
  if (!existsSync(packed)) continue;
  describe(`the values of release ${number}`, { timeout: patienceMs }, () => {
    let dataDir;
    let portal;
    beforeAll(async () => {
      dataDir = mkdtempSync(join(tmpdir(), "portal-values-"));
      unpackFolder(packed, dataDir);
      portal = await Portal.start({ dataDir });
    }, patienceMs);
    afterAll(async () => {
      await portal?.close();
      rmSync(dataDir, { recursive: true });
    }, patienceMs);

    test.each([
      ["Keyv's entries stay in their namespaces", checkKeyv],
      ["unstorage's items keep their text and bytes", checkUnstorage],
      ["a session is loaded, saved and destroyed", checkSessions],
      ["a rate limit continues its window", checkRateLimit],
      ["an update keeps hidden fields", checkHiddenFields],
      ["an update keeps defaults", checkDefaults],
      ["an update applies no transform twice", checkTransforms],
    ])("%s", (_title, check) => check(portal.client));
  });
}

async function checkKeyv(client) {
  const open = (namespace) => Object.assign(new KeyvPortal(client), { namespace });
  const read = async (adapter, key) => JSON.parse(await adapter.get(key)).value;
  expect(await read(open("keyv"), "keyv:plain")).toBe("keyv");
  expect(await read(open(undefined), "plain")).toBe("keyv-6");
  // Only Keyv 5 repeats the namespace in its keys.
  for (const [namespace, prefix] of [
    ["keyv/pages", "keyv/pages:"],
    ["keyv-6/pages", ""],
  ]) {
    const pages = open(namespace);
    expect(await read(pages, `${prefix}home`)).toEqual({ title: "首页" });
    expect(await read(pages, `${prefix}news`)).toBe("expiring");
    expect(await pages.delete(`${prefix}news`)).toBe(true);
    await pages.set(`${prefix}home`, '{"value":1}');
    const entries = [];
    for await (const entry of pages.iterator()) entries.push(entry);
    expect(entries).toEqual([[`${prefix}home`, '{"value":1}']]);
  }
}

async function checkUnstorage(client) {
  const driver = portalDriver(client);
  expect(await driver.getKeys()).toEqual(["logo", "pages:home", "pages:news"]);
  expect(await driver.getItem("pages:home")).toBe('{"title":"首页"}');
  expect(await driver.getItem("pages:news")).toBe("expiring");
  expect(await driver.getItemRaw("logo")).toEqual(Buffer.from([0, 32, 255]));
  await driver.setItem("pages:news", "replaced");
  expect(await driver.getItem("pages:news")).toBe("replaced");
  await driver.clear("pages:");
  expect(await driver.getKeys()).toEqual(["logo"]);
}

async function checkSessions(client) {
  class Store {
    createSession(_request, data) {
      return { ...data };
    }
  }
  const store = createSessionStore({ Store }, client);
  const call = (method, ...values) =>
    new Promise((resolve, reject) => {
      store[method](...values, (error, result) => (error ? reject(error) : resolve(result)));
    });
  expect(await call("all")).toMatchObject([
    { id: "ann", user: "ann", cookie: { expires: expect.any(String) } },
    { id: "bob", user: "bob", cookie: { expires: null } },
  ]);
  expect(await call("get", "cid")).toBeNull();
  for (const id of ["ann", "bob"]) {
    const session = store.createSession({}, await call("get", id));
    await call("touch", id, session);
    session.cart = ["tea"];
    await call("set", id, session);
    expect(await call("get", id)).toMatchObject({ user: id, cart: ["tea"] });
    await call("destroy", id);
    await call("set", id, session);
    expect(await call("get", id)).toBeNull();
  }
}

async function checkRateLimit(client) {
  const store = new PortalRateLimitStore(client, "api/login");
  store.init({ windowMs: ttlMs });
  const { text } = await client.get("express-rate-limit/api%2Flogin/ann");
  const resetTime = new Date(Number.parseInt(text, 10));
  expect(await store.get("ann")).toEqual({ totalHits: 3, resetTime });
  expect(await store.increment("ann")).toEqual({ totalHits: 4, resetTime });
}

async function checkHiddenFields(client) {
  const users = client.typed("users/", schemas.user);
  expect(await users.get("ann")).toEqual(schemas.user.parse(storedUser));
  const edit = (user) => ({
    ...user,
    email: "ann@example.org",
    devices: user.devices.slice(1).map((device) => ({ ...device, name: "reader" })),
  });
  await users.update("ann", edit, { hidden: "keep" });
  expect((await client.get("users/ann")).json()).toEqual(edit(storedUser));
  // By default, the copied fallback counts as written, because it looks like `theme: "light"`.
  await client.put("users/ann", JSON.stringify(storedUser));
  await users.update("ann", edit);
  expect((await client.get("users/ann")).json()).toEqual({ ...edit(storedUser), theme: "light" });
}

async function checkDefaults(client) {
  const stock = client.typed("stock/", schemas.item);
  for (const [key, count] of Object.entries({ tea: 3, salt: 1 })) {
    const { serial } = (await client.get(`stock/${key}`)).json();
    expect(await stock.get(key)).toEqual({ count, unit: "box", serial });
    await stock.update(key, (item) => ({ ...item, count: 9 }));
    expect(await stock.get(key)).toEqual({ count: 9, unit: "box", serial });
  }
}

async function checkTransforms(client) {
  const orders = client.typed("orders/", schemas.order);
  const unchanged = { placedAt: new Date("2026-01-02"), price: 1200, tags: ["tea", "gift"] };
  expect(await orders.get("1")).toEqual({ ...unchanged, note: "urgent" });
  await orders.update("1", (order) => ({ ...order, note: "sent" }));
  expect(await orders.get("1")).toEqual({ ...unchanged, note: "sent" });
}
