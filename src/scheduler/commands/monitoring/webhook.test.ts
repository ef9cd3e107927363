import { createServer, type IncomingMessage } from "node:http";
import type { AddressInfo } from "node:net";
import { text } from "node:stream/consumers";
import { describe, expect, onTestFinished, test } from "vitest";
import { SteppedClock } from "../../../io/testing/stepped-clock.ts";
import { type PostFailure, postAlert } from "../../planner/alerts/post-alert.ts";
import { maxAttempts } from "../../planner/alerts/webhook-sender.ts";
import { PlannerLoop } from "../../planner/planner-loop.ts";
import { PlanWorld, type TestSpec } from "../../planner/testing/plan-world.ts";
import { type AlertRecord, maxQueuedAlerts } from "../../shared/model/alerts.ts";
import { keys, prefixes } from "../../shared/model/keys.ts";
import { readWebhook, removeWebhook, setWebhook, testWebhook } from "./webhook.ts";

const url = "http://127.0.0.1/hook/token";

function queued({ store }: PlanWorld): string[] {
  return store
    .read([prefixes.alerts])
    .entries.map(({ value }) => (JSON.parse(Buffer.from(value).toString()) as AlertRecord).kind);
}

describe("the planner queues", () => {
  function open(spec: TestSpec): PlanWorld {
    const world = new PlanWorld();
    world.alertsSince = 0;
    world.agent("a");
    world.worker(spec);
    return world;
  }

  test.each([
    [{ kind: "job" }, "crashed", ["job-failed"]],
    [{ kind: "job" }, "done", []],
    [{}, "failed", ["deployment-failed", "instance-failed"]],
    [{ restart: { policy: "never" } }, "failed", ["deployment-failed", "instance-failed"]],
    [{ restart: { policy: "never" } }, "exited", []],
  ] as const)("for %j that has %s: %j, once despite stale plans", (spec, outcome, kinds) => {
    const world = open({ name: "demo", ...spec });
    world.outcomes.set("demo", outcome);
    for (let round = 0; round < 10; round++) {
      world.pass(1);
      const stale = world.plan();
      world.pass(1);
      world.step();
      for (const action of stale.actions) world.commitAction(action);
      world.runAgents();
    }
    expect(queued(world).sort()).toEqual(kinds);
  });

  test("a rollback", () => {
    const world = open({ name: "web" });
    world.run(2);
    world.outcomes.set("web/2", "restarting");
    world.worker({ name: "web" });
    world.run(2);
    expect(queued(world)).toEqual(["rolled-back"]);
  });

  test("the first and the tenth run that a hung run blocks", () => {
    const world = open({ name: "tick", schedule: { cron: "* * * * *" } });
    world.run(15, 60_000);
    expect(queued(world)).toEqual(["schedule-missed", "schedule-missed"]);
  });

  test("each loss of an agent, also of the only one", () => {
    const world = open({ name: "web" });
    world.put(keys.access("a"), { user: "user ops" });
    for (const count of [1, 2]) {
      world.agent("a");
      world.run(1);
      world.loseAgent("a");
      world.run(2);
      expect(queued(world)).toEqual(Array(count).fill("agent-lost"));
    }
  });

  test("nothing for a failure from before the webhook was set", () => {
    const world = open({ name: "job", kind: "job" });
    world.alertsSince = undefined;
    world.outcomes.set("job", "crashed");
    world.settle();
    world.alertsSince = world.store.revision + 1;
    world.settle();
    expect(queued(world)).toEqual([]);
  });
});

describe("the sender", () => {
  async function open(respond: (count: number) => PostFailure | undefined) {
    const clock = new SteppedClock();
    const world = new PlanWorld(clock);
    const sent: { id: string; kind: string }[] = [];
    const post = async (_: string, body: object) => respond(sent.push(body as never));
    const startPlanner = () => {
      const store = world.store.client({ electionTtlMs: 1_000 });
      const planner = new PlannerLoop({ name: "test" }, { store, clock, post });
      planner.start();
      return { store, stop: () => void planner.stop() };
    };
    await setWebhook(world.author, url);
    const status = () => readWebhook(world.author.store);
    return { world, clock, sent, startPlanner, status };
  }

  test("retries with backoff, and the next planner continues", async () => {
    const { world, clock, sent, startPlanner, status } = await open((count) =>
      count <= 3 ? { message: "refused" } : undefined,
    );
    world.put(keys.result("job", "0", 1), {
      worker: "job",
      slot: "0",
      generation: 1,
      agent: "a",
      succeeded: false,
      endedAt: 1,
      message: "<b>",
    });
    world.worker({ name: "job", kind: "job" });
    const first = startPlanner();
    await clock.advance(2_500);
    expect(sent).toHaveLength(2);
    expect(await status()).toMatchObject({ pending: 1, lastError: "refused" });
    first.store.cut();
    startPlanner();
    await clock.until(() => queued(world).length === 0);
    expect(new Set(sent.map(({ id }) => id)).size).toBe(1);
    expect(sent[3]).toMatchObject({
      kind: "job-failed",
      worker: "job",
      text: "job/0 has failed on agent a: &lt;b&gt;",
    });
    expect(await status()).toEqual({
      origin: "http://127.0.0.1",
      changedAt: world.wallMs,
      changedBy: "anna",
      delivered: 1,
      dropped: 0,
      pending: 0,
    });
  });

  test.each([
    ["a new webhook", true],
    ["the webhook of an earlier release, even if it is set again", false],
  ])("sends the end of an alert to %s: %s", async (_, isSent) => {
    const { world, clock, sent, startPlanner, status } = await open(() => undefined);
    if (!isSent) world.put(keys.webhook, { url, changedAt: 0, changedBy: "anna" });
    await setWebhook(world.author, url);
    world.put(keys.access("a"), { user: "user ops" });
    startPlanner();
    await clock.until(() => sent.length > 0);
    world.agent("a");
    await clock.advance(2_000);
    const resolves = { id: sent[0]?.id, kind: "agent-lost" };
    const end = { kind: "resolved", agent: "a", text: "Resolved: agent a has returned", resolves };
    expect(sent.slice(1)).toMatchObject(isSent ? [end] : []);
    expect((await status()).omitsResolved).toBe(isSent ? undefined : true);
    await setWebhook(world.author, undefined, !isSent);
    expect((await status()).omitsResolved).toBe(isSent ? true : undefined);
  });

  test("limits the attempts however often the planner changes", async () => {
    const { world, clock, sent, startPlanner, status } = await open(() => ({ message: "down" }));
    await testWebhook(world.author);
    for (let planners = 0; planners < maxAttempts + 2; planners++) {
      const { stop } = startPlanner();
      await clock.advance(300);
      stop();
    }
    expect(sent).toHaveLength(maxAttempts);
    expect(await status()).toMatchObject({ pending: 0, dropped: 1 });
  });

  test("does not let a rejected alert block the next one", async () => {
    const { world, clock, startPlanner, status } = await open((count) =>
      count === 1 ? { message: "status 400", isPermanent: true } : undefined,
    );
    await testWebhook(world.author);
    await testWebhook(world.author);
    startPlanner();
    await clock.until(() => queued(world).length === 0, 900);
    expect(await status()).toMatchObject({ delivered: 1, dropped: 1 });
  });

  test("drops the oldest alerts of a full queue, and all of them with the webhook", async () => {
    const { world, clock, sent, startPlanner, status } = await open(() => ({ message: "down" }));
    for (let at = 0; at < maxQueuedAlerts + 150; at++) {
      world.put(keys.alert(at, "x"), { at, kind: `number ${at}`, message: "" });
    }
    await expect(testWebhook(world.author)).rejects.toThrow("the queue is full");
    startPlanner();
    await clock.until(() => sent.length > 0);
    expect(sent[0]?.kind).toBe("number 150");
    expect(await status()).toMatchObject({ pending: maxQueuedAlerts, dropped: 150 });
    await removeWebhook(world.author);
    await clock.advance(2_000);
    expect(queued(world)).toEqual([]);
  });
});

test("a request carries the URL's credentials, and only a status of 2xx is a success", async () => {
  const received: [IncomingMessage["headers"], string][] = [];
  const server = createServer(async (request, response) => {
    received.push([request.headers, await text(request)]);
    response.writeHead(Number(request.url?.slice(1)), { location: "/200" }).end();
  });
  onTestFinished(() => void server.close().closeAllConnections());
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  const { port } = server.address() as AddressInfo;
  const post = (status: number) =>
    postAlert(
      `http://ann:p%40ss@127.0.0.1:${port}/${status}`,
      { a: 1 },
      new AbortController().signal,
    );
  expect(await post(204)).toBeUndefined();
  expect(received).toMatchObject([[{ authorization: `Basic ${btoa("ann:p@ss")}` }, '{"a":1}']]);
  expect(await post(302)).toEqual({ message: "the response had status 302", isPermanent: false });
  expect(await post(400)).toMatchObject({ isPermanent: true });
});
