import { createServer } from "node:net";
import { afterEach, beforeEach, expect, test } from "vitest";
import { failpointNames, failpoints } from "../../base/failpoint.ts";
import { serveFailpoints } from "./failpoint-endpoint.ts";

let deaths = 0;
let url = "";

beforeEach(async () => {
  deaths = 0;
  const address = `127.0.0.1:${await freePort()}`;
  url = `http://${address}`;
  const environment = { GOFAIL_HTTP: address, GOFAIL_FAILPOINTS: 'afterCommit=sleep("5ms")' };
  await serveFailpoints(environment, { kill: () => deaths++, write: () => {} });
});
afterEach(() => {
  for (const name of failpointNames) failpoints[name] = undefined;
});

const ask = async (path: string, method = "GET", body?: string) => {
  const response = await fetch(`${url}/${path}`, { method, ...(body ? { body } : {}) });
  return { status: response.status, text: await response.text() };
};

test("lists every failpoint, with the terms of the enabled ones", async () => {
  const { status, text } = await ask("");
  expect(status).toBe(200);
  expect(text).toContain('afterCommit=sleep("5ms")\n');
  expect(text).toContain("raftBeforeSave=\n");
  expect(text.trim().split("\n")).toHaveLength(failpointNames.length);
});

test("enables and disables a failpoint", async () => {
  expect((await ask("raftBeforeSave", "PUT", "panic")).status).toBe(204);
  expect((await ask("raftBeforeSave")).text).toBe("panic\n");
  failpoints.raftBeforeSave?.reachSync();
  expect(deaths).toBe(1);
  expect((await ask("raftBeforeSave/count")).text).toBe("1");
  expect((await ask("raftBeforeSave", "DELETE")).status).toBe(204);
  expect(failpoints.raftBeforeSave).toBeUndefined();
});

test("sleeps for the requested duration, the requested number of times", async () => {
  await ask("walBeforeSync", "PUT", '1*sleep("60ms")');
  const startedMs = performance.now();
  await failpoints.walBeforeSync?.reach();
  expect(performance.now() - startedMs).toBeGreaterThan(55);
  const nextTurn = new Promise((resolve) => setImmediate(resolve, "sleeps again"));
  expect(await Promise.race([failpoints.walBeforeSync?.reach(), nextTurn])).toBeUndefined();
  await ask("walBeforeSync", "PUT", "sleep(20)");
  failpoints.walBeforeSync?.reachSync();
  expect(performance.now() - startedMs).toBeGreaterThan(75);
});

test("passes the text of a return term to the caller", async () => {
  await ask("defragBeforeCopy", "PUT", 'return("no copy today")');
  expect(await failpoints.defragBeforeCopy?.reach()).toBe("no copy today");
});

test("rejects unknown failpoint names and terms", async () => {
  expect((await ask("someOtherPoint", "PUT", "panic")).status).toBe(404);
  expect((await ask("raftBeforeSave", "PUT", "explode")).status).toBe(404);
  expect((await ask("raftBeforeSave", "PUT", "sleep(soon)")).text).toContain("expected panic");
  expect((await ask("someOtherPoint", "DELETE")).status).toBe(404);
  expect((await ask("raftBeforeSave")).status).toBe(404);
});

function freePort(): Promise<number> {
  return new Promise((resolve) => {
    const server = createServer();
    server.listen(0, "127.0.0.1", () => {
      const { port } = server.address() as { port: number };
      server.close(() => resolve(port));
    });
  });
}
