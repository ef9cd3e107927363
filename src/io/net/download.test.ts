import { once } from "node:events";
import { createServer, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { afterAll, beforeAll, expect, test } from "vitest";
import { ManualClock } from "../testing/manual-clock.ts";
import { download } from "./download.ts";

const server = createServer();
beforeAll(() => once(server.listen(0, "127.0.0.1"), "listening"));
afterAll(() => server.close().closeAllConnections());

async function begin() {
  const clock = new ManualClock();
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/`;
  const { signal } = new AbortController();
  const chunks = download(url, { idleTimeoutMs: 30_000, timeoutMs: 50_000, signal }, clock);
  const first = chunks.next();
  const [, response] = (await once(server, "request")) as [unknown, ServerResponse];
  return { clock, chunks, first, response };
}

test("gives up on a server that does not respond", async () => {
  const { clock, first } = await begin();
  clock.advance(30_000);
  await expect(first).rejects.toMatchObject({
    message: "the server sent nothing for 30 s",
    isTransient: true,
  });
  expect(clock.timers).toBe(0);
});

test("gives up on a body that keeps trickling", async () => {
  const { clock, chunks, first, response } = await begin();
  clock.advance(25_000);
  response.write("a");
  await first;
  const second = chunks.next();
  clock.advance(25_000);
  await expect(second).rejects.toThrow("the download took longer than 50 s");
});

test.each([
  [404, false],
  [503, true],
])("reports status %i", async (status, isTransient) => {
  const { first, response } = await begin();
  response.writeHead(status).end();
  const message = `the server responded with status ${status}`;
  await expect(first).rejects.toMatchObject({ message, isTransient });
});
