// Tests the rate limiter's store behind the real Express and express-rate-limit.
import { describe, expect, onTestFinished, test } from "vitest";
import { PortalRateLimitStore } from "../../../src/adapters/express-rate-limit.ts";
import { require, serve, skipTime, storedKeys } from "./support.mjs";

const express = require("express");
const { rateLimit } = require("express-rate-limit");

export function rateLimitTests(store) {
  describe("express-rate-limit", () => {
    appTests(store);
    windowTests(store);
  });
}

/** Starts an app with one limiter for each name. The test fails if a limiter logs a complaint. */
export async function startLimitedApp(client, options, names = ["api"]) {
  const complaints = [];
  const complain = (error) => complaints.push(error);
  onTestFinished(() => expect(complaints).toEqual([]));
  const settings = { ...options, logger: { error: complain, warn: complain } };
  const limiters = names.map((name) =>
    rateLimit({ ...settings, store: new PortalRateLimitStore(client, name) }),
  );
  const app = express().use(limiters);
  app.get("/", (_, response) => response.end());
  return { send: (await serve(app))(), limiter: limiters[0] };
}

function appTests(store) {
  test("two apps together admit exactly the limit", async () => {
    const clients = [store.client, store.newClient()];
    const apps = await Promise.all(clients.map((one) => startLimitedApp(one, { limit: 25 })));
    const replies = await Promise.all(
      Array.from({ length: 60 }, (_, at) => apps[at % 2].send("/")),
    );
    const statuses = replies.map(({ status }) => status).sort();
    expect(statuses).toEqual([...Array(25).fill(200), ...Array(35).fill(429)]);
  });

  test("limiters with different names count separately, also for a numeric key", async () => {
    const options = { limit: 2, keyGenerator: () => 42 };
    const { send, limiter } = await startLimitedApp(store.client, options, ["a", "a/b"]);
    for (const status of [200, 200, 429]) expect((await send("/")).status).toBe(status);
    await limiter.resetKey(42);
    expect(await limiter.getKey(42)).toBeUndefined();
    await send("/");
    await new PortalRateLimitStore(store.client, "a").resetAll();
    expect(await storedKeys(store.client)).toEqual(["express-rate-limit/a%2Fb/42"]);
    expect(() => new PortalRateLimitStore(store.client)).toThrow("pass a name");
  });

  test("skipSuccessfulRequests counts only the failures", async () => {
    const options = { limit: 2, skipSuccessfulRequests: true, keyGenerator: () => "ann" };
    const { send, limiter } = await startLimitedApp(store.client, options);
    for (const path of ["/", "/missing", "/"]) await send(path);
    await expect.poll(async () => (await limiter.getKey("ann")).totalHits).toBe(1);
  });
}

function windowTests(store) {
  const open = (windowMs) => {
    const limits = new PortalRateLimitStore(store.client, "api");
    limits.init({ windowMs });
    return limits;
  };

  test("a window ends on time, whatever its hits, and the next one starts at 1", async () => {
    const limits = open(60_500);
    skipTime(0);
    const resetTime = new Date(Date.now() + 60_500);
    expect(await limits.increment("k")).toEqual({ totalHits: 1, resetTime });
    skipTime(60_499);
    expect(await limits.increment("k")).toEqual({ totalHits: 2, resetTime });
    skipTime(1);
    expect(await limits.get("k")).toBeUndefined();
    const next = { totalHits: 1, resetTime: new Date(Date.now() + 60_500) };
    expect(await limits.increment("k")).toEqual(next);
  });

  test("a window that starts under an old lease gets a lease that covers it", async () => {
    await open(5_000).increment("k");
    skipTime(5_001);
    await open(600_000).increment("k");
    const [{ lease }] = (await store.client.getAll({ all: true })).kvs;
    expect((await store.client.leases.timeToLive(lease)).ttlMs).toBeGreaterThan(500_000);
  });

  test("a decrement never grants extra hits", async () => {
    const limits = open(60_000);
    await limits.decrement("missing");
    expect(await storedKeys(store.client)).toEqual([]);
    await limits.increment("k");
    await Promise.all([limits.decrement("k"), limits.decrement("k")]);
    expect((await limits.increment("k")).totalHits).toBe(1);
    skipTime(60_001);
    await limits.decrement("k");
    expect((await limits.increment("k")).totalHits).toBe(1);
  });
}
