import { performance } from "node:perf_hooks";
import { setTimeout as sleep } from "node:timers/promises";
import { expect, onTestFinished, test } from "vitest";
import { Wakeup } from "../../../base/async/wakeup.ts";
import { type FailpointName, failpoints } from "../../../base/failpoint.ts";
import { Status } from "../../../base/status.ts";
import { recordingLogger } from "../../../base/testing/recording-logger.ts";
import type { FlagName } from "../../config/flags/flag-table.ts";
import { buildServerConfig } from "../../config/server-config.ts";
import { startServer } from "../../server/start-server.ts";

const pauseMs = 400;

async function start() {
  const flags = new Map<FlagName, string>([["listen-client-urls", "http://127.0.0.1:0"]]);
  const { config } = buildServerConfig("portal", flags);
  const { logger, lines } = recordingLogger();
  const server = await startServer(config, logger, { memory: true, embedded: true });
  onTestFinished(() => server.close());
  const [url] = server.clientUrls;
  const put = (signal: AbortSignal | null = null) =>
    fetch(`${url}/v3/kv/put`, { method: "POST", body: '{"key":"a2V5"}', signal });
  return { url, lines, put };
}

/**
 * Resolves after the event loop has been idle for `pauseMs` in total. Busy time counts as
 * "event-loop", and a process that runs many test files can stay busy for longer than that.
 */
async function passIdleTime(): Promise<undefined> {
  const before = performance.eventLoopUtilization();
  while (performance.eventLoopUtilization(before).idle < pauseMs) await sleep(50);
}

test.each<[FailpointName, string]>([
  ["raftBeforeSave", "wal-sync"],
  ["raftBeforeLeaderSend", "event-loop"],
])("a put that is held up at %s is logged and counted as %s", async (failpoint, cause) => {
  const { url, lines, put } = await start();
  await put();
  failpoints[failpoint] = {
    term: "sleep",
    reach: passIdleTime,
    reachSync: () => void Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, pauseMs),
  };
  await put().finally(() => {
    failpoints[failpoint] = undefined;
  });
  // On a starved machine, the event loop may outweigh the WAL.
  const lastWarning = () => lines("request stats").at(-1);
  await expect.poll(() => lastWarning()?.pauses).toContain(cause);
  expect([cause, "event-loop"]).toContain(lastWarning()?.cause);
  expect(lastWarning()?.["request size"]).toBe(5);
  expect(lastWarning()?.["response size"]).toBeGreaterThan(0);
  const metrics = await (await fetch(`${url}/metrics`)).text();
  expect(metrics).toMatch(
    new RegExp(`portal_slow_requests_total{cause="${lastWarning()?.cause}",during="\\w+"} [1-9]`),
  );
  expect(metrics).toMatch(new RegExp(`portal_pause_seconds_total{cause="${cause}"} (?!0\\n)`));
});

test("a slow put is logged even if its client gives up", async () => {
  const { lines, put } = await start();
  await put();
  const client = new AbortController();
  const resumed = new Wakeup();
  failpoints.raftBeforeSave = {
    term: "sleep",
    reach: async () => {
      setTimeout(() => client.abort(), pauseMs);
      await resumed.wait();
    },
    reachSync: () => {},
  };
  try {
    await expect(put(client.signal)).rejects.toThrow("aborted");
    await expect.poll(() => lines("request stats").at(-1)?.["status code"]).toBe(Status.CANCELLED);
  } finally {
    failpoints.raftBeforeSave = undefined;
    resumed.wake();
  }
});
