// Tests leader-only work against a real member.

import { afterAll, beforeAll, expect, test, vi } from "vitest";
import { ignoreStalls } from "../../../test/support/ignore-stalls.ts";
import { patience } from "../../base/testing/patience.ts";
import { prefix } from "../../client/index.ts";
import { systemClock } from "../../io/time/clock.ts";
import { Portal } from "../../portal.ts";
import { leadUntilDone, type Term } from "./leader-work.ts";
import { Worker } from "./worker.ts";

ignoreStalls();

let portal: Portal;
beforeAll(async () => {
  portal = await Portal.start({ memory: true });
});
afterAll(() => portal.close());

function lead(candidate: string, signal: AbortSignal, work: (term: Term) => unknown) {
  const dependencies = { client: portal.client, clock: systemClock };
  const options = { name: "report", candidate, signal, ttlSeconds: 5, onWaiting: () => undefined };
  return leadUntilDone(options, work, dependencies);
}

test("campaigns again after losing leadership", async () => {
  const stop = new AbortController();
  const terms: string[] = [];
  const work = (name: string) => async (term: Term) => {
    terms.push(name);
    await new Promise((resolve) => term.signal.addEventListener("abort", resolve, { once: true }));
  };
  const all = ["a", "b"].map((name) => lead(name, stop.signal, work(name)));
  for (let lost = 1; lost <= 3; lost++) {
    await vi.waitFor(() => expect(terms).toHaveLength(lost), patience);
    const { kvs } = await portal.client.getAll(prefix("report/"), { sortBy: "createRevision" });
    await portal.client.leases.revoke(kvs[0]?.lease ?? 0n);
  }
  await vi.waitFor(() => expect(terms).toHaveLength(4), patience);
  expect(new Set(terms).size).toBe(2);
  stop.abort();
  await Promise.all(all);
  expect((await portal.client.getAll(prefix("report/"))).count).toBe(0);
});

test("returns when the work completes, and rejects when it fails", async () => {
  const { signal } = new AbortController();
  const revisions: number[] = [];
  await lead("a", signal, ({ revision }) => revisions.push(revision));
  await lead("b", signal, ({ revision }) => revisions.push(revision));
  expect(revisions[1]).toBeGreaterThan(revisions[0] ?? Number.NaN);
  const failing = lead("a", signal, () => {
    throw new Error("no paper");
  });
  await expect(failing).rejects.toThrow("no paper");
});

test("lead ignores unknown options and accepts a numeric string", async () => {
  const world = {
    clock: systemClock,
    link: undefined,
    exit() {},
    reportError() {},
    onSignal() {},
    getsSignals: true,
  };
  const worker = new Worker({ environment: {}, thread: { index: 0, count: 1 } }, world);
  await using client = await worker.client({ endpoints: portal.endpoints });
  let ttlMs = 0;
  const work = async () => {
    const { kvs } = await client.getAll(prefix("shared/"));
    ttlMs = (await client.leases.timeToLive(kvs[0]?.lease ?? 0n)).grantedTtlMs;
  };
  await worker.lead("shared", work, { ttlSeconds: "70", region: "west" } as never);
  expect(ttlMs).toBe(70_000);
});
