// Tests when a restored server counts as ready. Each poll advances the clock by ten seconds.

import { expect, test } from "vitest";
import type { Clock } from "../../io/time/clock.ts";
import type { ProbeResult } from "../../scheduler/agent/front-door/probe-domain.ts";
import { PlanWorld } from "../../scheduler/planner/testing/plan-world.ts";
import { keys } from "../../scheduler/shared/model/keys.ts";
import type { StateRecord } from "../../scheduler/shared/model/records.ts";
import { awaitSites } from "./await-sites.ts";

function startServer() {
  const world = new PlanWorld();
  world.agent("one");
  world.worker({ name: "shop", site: { domains: ["shop.example.com"] } });
  const wait = async (probe = (): ProbeResult => ({}), onSecond = (_: number) => {}) => {
    world.settle();
    let seconds = 0;
    onSecond(seconds);
    const setTimer: Clock["setTimer"] = (_, fire) => {
      world.pass(10_000);
      seconds += 10;
      onSecond(seconds);
      queueMicrotask(fire);
      return { cancel() {} };
    };
    const clock = { ...world.clock, setTimer };
    const { store } = world.author;
    const result = await awaitSites("one", {
      store,
      clock,
      probe: async () => probe(),
      report() {},
    });
    return { ...result, seconds };
  };
  const setState = (worker: string, change: Partial<StateRecord>) => {
    const key = keys.state("one", worker, "0");
    world.put(key, { ...world.json<StateRecord>(key), ...change });
  };
  return { world, wait, setState };
}

const building = { phase: "starting", ready: false, isBuilding: true, isBlocked: false } as const;
const ready = { phase: "running", ready: true, isBuilding: false, isBlocked: false } as const;

test("lists the apps that are stopped or wait for another server, without failing", async () => {
  const { world, wait } = startServer();
  world.worker({ name: "blog" }, { stopped: true });
  world.put(keys.data("wiki"), { agent: "two", identity: "two" });
  world.worker({ name: "wiki", keep: ["pages"] });
  world.worker({ name: "search", dependsOn: ["wiki"] });
  expect(await wait(() => ({ lacksCertificate: true }))).toEqual({
    failures: [],
    notes: [
      "blog is stopped. `sudo portal worker start blog` starts it",
      "search waits for wiki, whose data is on two",
      expect.stringContaining("shop.example.com has no certificate yet"),
    ],
    seconds: 0,
  });
});

test("does not take this server for a lost one while its agent has yet to register", async () => {
  const { world, wait } = startServer();
  world.put(keys.data("shop"), { agent: "one", identity: "one" });
  world.loseAgent("one");
  expect((await wait()).failures).toEqual([expect.stringMatching(/^shop:/)]);
});

test("retries an app at once whose earlier failure has earned it a long backoff", async () => {
  const { world, wait } = startServer();
  world.run();
  world.outcomes.set("shop", "failed");
  world.run(100);
  world.outcomes.delete("shop");
  expect(await wait(undefined, () => world.settle())).toMatchObject({ failures: [] });
});

test("names the restore of its data first for an app that the backup lacks", async () => {
  const { world, wait } = startServer();
  world.put(keys.data("shop"), { agent: "one", identity: "one", problem: "Mount its volume" });
  world.outcomes.set("shop", "blocked");
  expect((await wait()).failures[0]).toMatch(/^shop:\n.*`sudo portal data restore shop`/);
});

test("names each app that does not answer, with its cause and a remedy", async () => {
  const { world, wait } = startServer();
  world.worker({ name: "blog" });
  world.outcomes.set("blog", "restarting");
  const { failures, seconds } = await wait(() => ({ problem: "answers with status 503" }));
  expect(failures).toEqual([
    expect.stringMatching(/^blog:.*it is restarting.*words of 1.*portal worker logs blog/s),
    expect.stringMatching(/^shop:.*https:\/\/shop.example.com answers with status 503/s),
  ]);
  expect(seconds).toBe(30);
});

test("waits for a long build, and for an app that fails until that build is ready", async () => {
  const { world, wait, setState } = startServer();
  world.worker({ name: "api" });
  const result = await wait(undefined, (second) => {
    setState("api", second < 200 ? building : ready);
    setState("shop", second < 210 ? { phase: "backoff", ready: false } : ready);
  });
  expect(result).toMatchObject({ failures: [], seconds: 210 });
});

test("gives up on a build that keeps failing, although each attempt looks like progress", async () => {
  const { wait, setState } = startServer();
  const failed = { ...building, isBuilding: false, isBlocked: true, message: "the build failed" };
  const { failures, seconds } = await wait(undefined, (second) =>
    setState("shop", second % 20 < 10 ? building : failed),
  );
  expect(failures).toEqual([expect.stringContaining("the build failed")]);
  expect(seconds).toBeLessThanOrEqual(70);
});

test("does not take a crash loop for ready between two crashes", async () => {
  const { world, wait, setState } = startServer();
  const { failures } = await wait(undefined, (second) =>
    setState(
      "shop",
      second % 20 ? { phase: "backoff", ready: false } : { ...ready, readySince: world.wallMs },
    ),
  );
  expect(failures).toHaveLength(1);
});

test.each([
  ["a build that hangs", building, 1200],
  ["an app that never gets ready", { ...ready, ready: false }, 120],
])("gives up on %s", async (_, state, limit) => {
  const { wait, setState } = startServer();
  const { failures, seconds } = await wait(undefined, (at) => at || setState("shop", state));
  expect([failures.length, seconds]).toEqual([1, limit]);
});
