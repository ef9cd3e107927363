// Runs the daily commands and the webhook against real agents and processes.

import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { json } from "node:stream/consumers";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { type Scheduler, startSmallScheduler } from "../support/scheduler.mjs";

let scheduler: Scheduler;
beforeAll(async () => {
  scheduler = await startSmallScheduler({ agents: 2 });
});
afterAll(() => scheduler.stop());

const run = { command: ["sleep", "1000"] };

test("restarts one instance, drains an agent and rebalances afterwards", async () => {
  const instances = async () => (await scheduler.call("GET", "/manage/workers/web")).instances;
  await scheduler.call("POST", "/manage/create", {
    name: "web",
    count: 2,
    run,
    update: { healthyMs: 0 },
  });
  const [first, second] = (await scheduler.running("web")).instances;

  await scheduler.portal("worker", "restart", "web/1", "--wait");
  const restarted = await instances();
  expect(restarted).toMatchObject([{ pid: first?.pid }, { agent: second?.agent, ready: true }]);
  expect(restarted[1]?.pid).not.toBe(second?.pid);

  const drained = String(second?.agent);
  await scheduler.portal("agents", "drain", drained, "--wait");
  expect(await instances()).toMatchObject(Array(2).fill({ agent: first?.agent, ready: true }));

  await scheduler.portal("agents", "drain", drained, "--off");
  await scheduler.portal("agents", "rebalance", "--wait");
  expect(await instances()).toMatchObject([{ pid: first?.pid }, { agent: drained, ready: true }]);
});

test("a requested run that hangs is stopped at its limit and reported to the webhook", async () => {
  const server = createServer();
  onTestFinished(() => void server.close().closeAllConnections());
  const alert = new Promise((resolve) => {
    server.on("request", async (request, response) => {
      resolve(await json(request));
      response.end();
    });
  });
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/`;
  await scheduler.call("PUT", "/manage/webhook", { url });
  const schedule = { cron: "@yearly" };
  await scheduler.call("POST", "/manage/create", {
    name: "hangs",
    kind: "job",
    run,
    schedule,
    timeLimitMs: 300,
  });

  const message = "was stopped at its time limit of 300 ms";
  await expect(scheduler.portal("worker", "run", "hangs", "--wait")).rejects.toThrow(message);
  expect(await alert).toMatchObject({
    kind: "job-failed",
    worker: "hangs",
    message: expect.stringContaining(message),
  });
});
