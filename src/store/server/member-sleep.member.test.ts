import { expect, onTestFinished, test } from "vitest";
import { silentLogger } from "../../base/log/logger.ts";
import { systemClock } from "../../io/time/clock.ts";
import { suspendAwareClock, uptimeMs } from "../../io/time/suspend-aware-clock.ts";
import type { FlagName } from "../config/flags/flag-table.ts";
import { buildServerConfig } from "../config/server-config.ts";
import { startServer } from "./start-server.ts";

test("leases expire while the machine is suspended", async () => {
  let sleptMs = 0;
  const clock = suspendAwareClock(systemClock, () => uptimeMs() + sleptMs);
  const flags = new Map<FlagName, string>([["listen-client-urls", "http://127.0.0.1:0"]]);
  const { config } = buildServerConfig("portal", flags);
  const server = await startServer(config, silentLogger, { memory: true, embedded: true, clock });
  onTestFinished(() => server.close());
  const call = async (name: string, request: object) => {
    const init = { method: "POST", body: JSON.stringify(request) };
    const reply = await fetch(`${server.clientUrls[0]}/v3/lease/${name}`, init);
    return (await reply.json()) as { TTL?: string; leases?: unknown };
  };
  const hoursLeft = async () =>
    Math.round(Number((await call("timetolive", { ID: 2 })).TTL) / 3600);
  await call("grant", { ID: 1, TTL: 3600 });
  await call("grant", { ID: 2, TTL: 10 * 3600 });
  sleptMs = 8 * 3_600_000;
  await expect.poll(async () => (await call("leases", {})).leases).toEqual([{ ID: "2" }]);
  expect(await hoursLeft()).toBe(2);
  await call("keepalive", { ID: 2 });
  expect(await hoursLeft()).toBe(10);
});
