// A site on one machine keeps answering while Portal's own processes restart.

import { once } from "node:events";
import { connect } from "node:net";
import { afterAll, beforeAll, expect, test } from "vitest";
import { freePorts } from "../support/free-ports.mjs";
import { type Scheduler, startSmallScheduler } from "../support/scheduler.mjs";

const program =
  "http.createServer((_, r) => r.end('pid ' + process.pid)).listen(process.env.PORT, '127.0.0.1')";
let scheduler: Scheduler;
let port = 0;
const ask = () => fetch(`http://127.0.0.1:${port}`).then((reply) => reply.text(), String);

beforeAll(async () => {
  scheduler = await startSmallScheduler({ transfers: 0 });
  [port = 0] = await freePorts(1);
  await scheduler.spawnPortal(
    "worker",
    "create",
    "web",
    "--port",
    `${port}`,
    "--",
    "node",
    "-e",
    program,
  );
});
afterAll(() => scheduler?.stop());

test("the forwarder outlives a killed agent, is replaced if it dies, and exits with the workers", async () => {
  const [agent] = scheduler.agents;
  await expect.poll(ask).toMatch(/^pid/);
  const answer = await ask();
  const forwarder = Number(/forwarder \(pid (\d+)/.exec(agent?.output ?? "")?.[1]);
  const client = connect(port, "127.0.0.1");
  await once(client, "connect");
  client.write("GET / HTTP/1.1\r\n");
  await agent?.kill();
  expect(await ask()).toBe(answer);
  agent?.start();
  await expect.poll(() => agent?.output).toContain("found web/0 running");
  client.write("Host: web\r\n\r\n");
  expect(String(await once(client, "data"))).toContain(answer);
  client.destroy();
  expect(agent?.output).not.toContain("starting the forwarder");

  process.kill(forwarder, "SIGKILL");
  await expect.poll(() => agent?.output).toContain("starting the forwarder");
  await expect.poll(ask).toBe(answer);
  await agent?.end();
  await expect(once(connect(port, "127.0.0.1"), "connect")).rejects.toThrow("ECONNREFUSED");
});
