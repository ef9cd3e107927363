// Deploys code that passes a strict check and crashes only after the deploy has succeeded.

import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import type { WorkerView } from "../../src/scheduler/commands/api/api.ts";
import { type Scheduler, startSmallScheduler } from "../support/scheduler.mjs";

let scheduler: Scheduler;

beforeAll(async () => {
  scheduler = await startSmallScheduler();
});
afterAll(() => scheduler?.stop());

const server = `require("http").createServer((request, response) => {
  response.writeHead(request.headers.host === "shop.test" ? 200 : 301).end();
}).listen(process.env.PORT, "127.0.0.1");`;

function deploy(code: string, ...words: string[]): Promise<string> {
  const app = join(scheduler.folder, "app");
  mkdirSync(app, { recursive: true });
  writeFileSync(join(app, "server.cjs"), code);
  return scheduler.spawnPortal("worker", "deploy", "web", app, ...words);
}

test("code that crashes within the rollback window is rolled back", async () => {
  const check = ["--check", "/", "--check-status", "200", "--check-header", "Host=shop.test"];
  const timing = ["--roll-back-window", "10m", "update.healthyMs=500ms"];
  await deploy(server, "--assign-ports", "http", ...check, ...timing, "--", "node", "server.cjs");
  const trigger = join(scheduler.folder, "crash");
  const crash = `require("fs").existsSync(${JSON.stringify(trigger)}) && process.exit(1)`;
  await deploy(`${server} setInterval(() => ${crash}, 50);`);
  writeFileSync(trigger, "");
  const { deployment } = await scheduler.until<WorkerView>(
    "/manage/workers/web",
    (worker) => worker.deployment?.state === "rolled-back",
  );
  expect(deployment?.message).toMatch(/exited with code 1.*within the rollback window/);
});
