// Tests the session store behind the real Express and express-session.
import { once } from "node:events";
import { describe, expect, test } from "vitest";
import { createSessionStore } from "../../../src/adapters/express-session.ts";
import { Client } from "../../../src/index.ts";
import { require, serve, skipTime, storedKeys } from "./support.mjs";

const express = require("express");
const session = require("express-session");
const hourMs = 3_600_000;

export function sessionTests(store) {
  describe("express-session", () => {
    raceTests(store);
    touchTests(store);
    expiryTests(store);
    storeTests(store);
  });
}

/** `/slow` emits "slow" on the app with a function that lets the request finish. */
export async function startSessionApp(client, { ttlMs, disableTouch, ...options } = {}) {
  const sessions = createSessionStore(session, client, { ttlMs, disableTouch });
  const settings = { secret: "test", resave: false, saveUninitialized: false, ...options };
  const app = express().use(session({ store: sessions, ...settings }));
  app.get("/set", (request, response) => {
    Object.assign(request.session, request.query);
    response.end();
  });
  app.get("/get", ({ session: { cookie: _, ...data } }, response) => response.json(data));
  app.get("/slow", (request, response) =>
    app.emit("slow", () => {
      Object.assign(request.session, request.query);
      response.end();
    }),
  );
  for (const name of ["destroy", "regenerate", "save", "reload"]) {
    app.get(`/${name}`, (request, response, next) =>
      request.session[name]((error) => (error ? next(error) : response.end())),
    );
  }
  app.get("/max-age", (request, response) => {
    request.session.cookie.maxAge = Number(request.query.ms);
    response.end();
  });
  const newBrowser = await serve(app);
  const logIn = async () => {
    const cookie = (await newBrowser()("/set?user=ann")).headers.get("set-cookie").split(";")[0];
    // Each request presents the first cookie, as a second tab or a thief would.
    const send = (path) => newBrowser(cookie)(path);
    return { send, read: async () => JSON.parse((await send("/get")).text) };
  };
  return { app, sessions, logIn };
}

function raceTests(store) {
  test.each([
    ["touch", "/slow", "/destroy", {}],
    ["save", "/slow?cart=1", "/destroy", {}],
    ["save", "/slow?cart=1", "/regenerate", {}],
    ["resave", "/slow", "/destroy", { resave: true }],
  ])("a late %s (%s) does not undo %s", async (_, path, logOut, options) => {
    const { app, logIn } = await startSessionApp(store.client, options);
    const { send, read } = await logIn();
    const slow = send(path);
    const [finish] = await once(app, "slow");
    await send(logOut);
    // The touch must be due, or the store would skip it.
    skipTime(hourMs);
    finish();
    expect([(await slow).status, await read()]).toEqual([200, {}]);
  });

  test("a listed session that is saved after a logout stays deleted", async () => {
    const { sessions, logIn } = await startSessionApp(store.client);
    const { send, read } = await logIn();
    const [listed] = await sessions.all();
    await sessions.set(listed.id, Object.assign(listed, { role: "admin" }));
    expect(await read()).toMatchObject({ role: "admin" });
    const [stale] = await sessions.all();
    await send("/destroy");
    await sessions.set(stale.id, stale);
    await sessions.set(stale.id, { ...stale, role: "guest" });
    expect(await read()).toEqual({});
  });

  test("a new session that is saved again after a pipelined logout stays deleted", async () => {
    const { sessions } = await startSessionApp(store.client);
    const fresh = { cookie: {} };
    await Promise.all([sessions.set("a", fresh), sessions.destroy("a"), sessions.set("a", fresh)]);
    expect(await sessions.get("a")).toBeNull();
  });

  test("a late touch does not undo another request's save", async () => {
    const { app, logIn } = await startSessionApp(store.client);
    const { send, read } = await logIn();
    const slow = send("/slow");
    const [finish] = await once(app, "slow");
    await send("/set?cart=1");
    skipTime(hourMs);
    finish();
    await slow;
    expect(await read()).toEqual({ user: "ann", cart: "1" });
  });

  test("many parallel requests of one session all succeed", async () => {
    const { send, read } = await (await startSessionApp(store.client)).logIn();
    const paths = ["/get", "/save", "/reload"];
    const replies = await Promise.all(Array.from({ length: 45 }, (_, at) => send(paths[at % 3])));
    expect(replies.filter(({ status }) => status !== 200)).toEqual([]);
    expect(await read()).toEqual({ user: "ann" });
  });
}

function touchTests(store) {
  test("with disableTouch, only a save extends a session", async () => {
    const { logIn } = await startSessionApp(store.client, { ttlMs: hourMs, disableTouch: true });
    const [reader, writer] = [await logIn(), await logIn()];
    skipTime(0.7 * hourMs);
    expect(await reader.read()).toEqual({ user: "ann" });
    await writer.send("/set?cart=1");
    skipTime(0.7 * hourMs);
    expect([await reader.read(), await writer.read()]).toEqual([{}, { user: "ann", cart: "1" }]);
  });
}

function expiryTests(store) {
  test.each([
    ["maxAge", { cookie: { maxAge: hourMs + 500 } }, hourMs + 500],
    ["the default of a cookie without maxAge", {}, 24 * hourMs],
    ["ttlMs", { ttlMs: hourMs }, hourMs],
  ])("a session ends when it has been idle for %s, plus at most 1%", async (_, options, idleMs) => {
    skipTime(0);
    const { send, read } = await (await startSessionApp(store.client, options)).logIn();
    // An explicit save sends the stored cookie, so the touches must have kept that current.
    for (const path of ["/get", "/get", "/save", "/get"]) {
      skipTime(path === "/save" ? 1 : idleMs - 2);
      await send(path);
    }
    expect(await read()).toEqual({ user: "ann" });
    const [{ lease }] = (await store.client.getAll({ all: true })).kvs;
    expect((await store.client.leases.timeToLive(lease)).ttlMs).toBeGreaterThan(idleMs - 60_000);
    skipTime(idleMs + Math.min(60_000, idleMs / 100));
    expect(await read()).toEqual({});
  });

  test("a touch writes only when it must, and a skipped one shortens nothing", async () => {
    skipTime(0);
    const options = { cookie: { maxAge: hourMs } };
    const { send, read } = await (await startSessionApp(store.client, options)).logIn();
    const version = async () => (await store.client.getAll({ all: true })).kvs[0].version;
    skipTime(35_000);
    await send("/get");
    expect(await version()).toBe(1);
    // The stored cookie is now in the past, and an explicit save must not take that for the end.
    skipTime(hourMs - 1);
    await send("/save");
    expect([await read(), await version()]).toEqual([{ user: "ann" }, 3]);
  });

  test("a session that expires during one of its requests goes on", async () => {
    skipTime(0);
    const options = { cookie: { maxAge: hourMs } };
    const { app, logIn } = await startSessionApp(store.client, options);
    const { send, read } = await logIn();
    skipTime(hourMs - 1_000);
    const slow = send("/slow");
    const [finish] = await once(app, "slow");
    skipTime(120_000);
    finish();
    await slow;
    expect(await read()).toEqual({ user: "ann" });
  });

  test("a changed maxAge lasts, and one in the past deletes the session", async () => {
    const options = { cookie: { maxAge: hourMs } };
    const { send, read } = await (await startSessionApp(store.client, options)).logIn();
    await send(`/max-age?ms=${10 * hourMs}`);
    await send("/get");
    skipTime(9 * hourMs);
    expect(await read()).toEqual({ user: "ann" });
    await send("/max-age?ms=-1");
    expect(await storedKeys(store.client)).toEqual([]);
  });
}

function storeTests(store) {
  test("all, length and clear cover only its own live sessions", async () => {
    const sessions = createSessionStore(session, store.client);
    await store.client.put("express-sessions", "not a session");
    await sessions.set("old", { cookie: { expires: new Date(Date.now() + hourMs) } });
    await sessions.set("a", { cookie: {}, user: "ann" });
    await sessions.set("copy", await sessions.get("a"));
    skipTime(2 * hourMs);
    const all = await new Promise((resolve) => sessions.all((...values) => resolve(values)));
    expect(all).toEqual([null, ["a", "copy"].map((id) => ({ id, cookie: {}, user: "ann" }))]);
    expect(await sessions.length()).toBe(2);
    await sessions.clear();
    expect(await storedKeys(store.client)).toEqual(["express-sessions"]);
  });

  test("if a session's first save fails, a concurrent save fails and a retry works", async () => {
    const sessions = createSessionStore(session, store.client);
    const data = { cookie: {}, text: "x".repeat(1_700_000) };
    const save = () => new Promise((resolve) => sessions.set("a", data, resolve));
    const first = save();
    data.text = "short";
    expect(await Promise.all([first, save()])).toEqual([expect.any(Error), expect.any(Error)]);
    expect(await save()).toBe(null);
    expect(await sessions.get("a")).toEqual(data);
  });

  test("a failure reaches the callback, or else becomes a warning", async () => {
    const client = new Client(store.endpoints);
    await client.close();
    const sessions = createSessionStore(session, client);
    expect(await new Promise((resolve) => sessions.get("a", resolve))).toHaveProperty(
      "reason",
      "closed",
    );
    sessions.destroy("a");
    expect((await once(process, "warning"))[0].reason).toBe("closed");
    expect(() => createSessionStore(store.client)).toThrow("pass express-session");
  });
}
