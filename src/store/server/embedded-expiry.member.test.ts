// Checks how the leases of an embedded member run out while it is closed.

import { cpSync, mkdtempSync, rmSync } from "node:fs";
import os from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { silentLogger } from "../../base/log/logger.ts";
import { Client } from "../../client/client.ts";
import { systemClock } from "../../io/time/clock.ts";
import type { FlagName } from "../config/flags/flag-table.ts";
import { buildServerConfig } from "../config/server-config.ts";
import { startServer } from "./start-server.ts";

const dayMs = 86_400_000;

/** A machine whose clocks the test moves while no member runs. */
function setUp() {
  const folder = mkdtempSync(join(os.tmpdir(), "portal-expiry-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const machine = { wallMs: 0, uptimeMs: 100 * dayMs, dataDir: join(folder, "data") };
  const pass = (ms: number) => {
    machine.wallMs += ms;
    machine.uptimeMs += ms;
  };
  /** With `isKilled`, the next run gets the files as they were before the member closed. */
  async function run<Result>(
    work: (client: Client) => Promise<Result>,
    { isKilled = false, embedded = true } = {},
  ): Promise<Result> {
    const flags = new Map<FlagName, string>([
      ["listen-client-urls", "http://127.0.0.1:0"],
      ["listen-peer-urls", "http://127.0.0.1:0"],
      ["data-dir", machine.dataDir],
      ["backend-batch-interval", isKilled ? "1h" : "0"],
    ]);
    const clock = { ...systemClock, wallNow: () => Date.now() + machine.wallMs };
    const uptimeMs = () => machine.uptimeMs + performance.now();
    const { config } = buildServerConfig("portal", flags);
    const server = await startServer(config, silentLogger, { embedded, clock, uptimeMs });
    try {
      await using client = new Client(server.clientUrls);
      const result = await work(client);
      if (isKilled) cpSync(machine.dataDir, `${machine.dataDir}x`, { recursive: true });
      if (isKilled) machine.dataDir += "x";
      return result;
    } finally {
      await server.close();
    }
  }
  return { machine, pass, run };
}

const keysOf = async (client: Client) =>
  (await client.getAll({ all: true })).kvs.map(({ keyText }) => keyText);

async function putBoth(client: Client): Promise<void> {
  await client.put("hour", "", { ttlMs: 3_600_000 });
  await client.put("month", "", { ttlMs: 30 * dayMs });
}

test.each([false, true])("serves no key that expired meanwhile (killed: %s)", async (isKilled) => {
  const { pass, run } = setUp();
  await run(putBoth, { isKilled });
  pass(dayMs);
  expect(await run(keysOf, { isKilled })).toEqual(["month"]);
  pass(28.9 * dayMs);
  expect(await run(keysOf, { isKilled })).toEqual(["month"]);
  pass(0.2 * dayMs);
  expect(await run(keysOf)).toEqual([]);
});

test("revokes more leases than one batch before it serves", async () => {
  const { pass, run } = setUp();
  await run(async (client) => {
    // The client and the member share this thread, so a larger burst can make either time out.
    for (let done = 0; done < 7000; done += 250) {
      const put = (at: number) => client.put(`k${done + at}`, "", { ttlMs: 3_600_000 });
      await Promise.all(Array.from({ length: 250 }, (_, at) => put(at)));
    }
  });
  pass(dayMs);
  expect(await run((client) => client.count({ all: true }))).toBe(0);
});

test("counts the time for which the machine was switched off", async () => {
  const { machine, run } = setUp();
  await run(putBoth);
  Object.assign(machine, { wallMs: dayMs, uptimeMs: 0 });
  expect(await run(keysOf)).toEqual(["month"]);
});

test.each([365, -365])("a wall clock that jumps by %i days expires nothing", async (days) => {
  const { machine, run } = setUp();
  await run(putBoth);
  machine.wallMs += days * dayMs;
  expect(await run(keysOf)).toEqual(["hour", "month"]);
  machine.wallMs = 0;
  expect(await run(keysOf)).toEqual(["hour", "month"]);
});

test.each([false, true])("counts from the last renewal (killed: %s)", async (isKilled) => {
  const { pass, run } = setUp();
  await run(putBoth, { isKilled });
  pass(20 * dayMs);
  const renew = async (client: Client) =>
    client.leases.keepAliveOnce((await client.get("month"))?.lease ?? 0n);
  await run(renew, { isKilled });
  pass(29 * dayMs);
  expect(await run(keysOf, { isKilled })).toEqual(["month"]);
  pass(2 * dayMs);
  expect(await run(keysOf)).toEqual([]);
});

test("a server still gives the holder of an overdue lease time to reconnect", async () => {
  const { pass, run } = setUp();
  const hold = async (client: Client) => {
    await putBoth(client);
    await client.leases.keepAliveOnce((await client.get("hour"))?.lease ?? 0n);
  };
  await run(hold, { embedded: false });
  pass(dayMs);
  expect(await run(keysOf, { embedded: false })).toEqual(["hour", "month"]);
});
