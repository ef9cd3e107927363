// Tests which cluster a worker's client addresses. The clients make no calls, so they never connect.

import { expect, test } from "vitest";
import { systemClock } from "../../io/time/clock.ts";
import { Worker } from "./worker.ts";

function workerWith(environment: Record<string, string>): Worker {
  const hooks = { exit() {}, reportError() {}, onSignal() {} };
  const dependencies = { ...hooks, clock: systemClock, link: undefined, getsSignals: true };
  return new Worker({ environment, thread: { index: 0, count: 1 } }, dependencies);
}

const underAgent = { PORTAL_ENDPOINTS: "own:1,own:2" };

test("unset endpoints leave the agent's endpoints in effect", async () => {
  await using client = await workerWith(underAgent).client({ endpoints: undefined } as never);
  expect(client.endpoints).toEqual(["own:1", "own:2"]);
});

test.each([[{ hosts: "other:1" }], [{ hosts: "127.0.0.1:2379" }], ["other:1"], [["other:1"]]])(
  "rejects an address that is not given as endpoints: %j",
  async (options) => {
    await expect(workerWith(underAgent).client(options as never)).rejects.toThrow("endpoints");
  },
);

test("a misspelled variable is an error unless the endpoints are given", async () => {
  const misspelled = { PORTAL_ENDPOINT: "other:1" };
  await expect(workerWith(misspelled).client()).rejects.toThrow("PORTAL_ENDPOINTS");
  await using client = await workerWith(misspelled).client({ endpoints: "own:1" });
  expect(client.endpoints).toEqual(["own:1"]);
});

test("a later call cannot name another cluster and get the first client", async () => {
  const worker = workerWith(underAgent);
  await using client = await worker.client();
  expect(await worker.client({ endpoints: ["own:2", "own:1"] })).toBe(client);
  expect(await worker.client({ endpoints: "own:2, own:1" })).toBe(client);
  await expect(worker.client({ endpoints: "other:1" })).rejects.toThrow("new Client");
});
