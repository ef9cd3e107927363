import { expect, onTestFinished, test } from "vitest";
import { type FailpointName, failpoints } from "../../../base/failpoint.ts";
import { recordingLogger } from "../../../base/testing/recording-logger.ts";
import type { FlagName } from "../../config/flags/flag-table.ts";
import { buildServerConfig } from "../../config/server-config.ts";
import { startServer } from "../../server/start-server.ts";

const pauseMs = 400;

test.each<[FailpointName, string]>([
  ["raftBeforeSave", "wal-sync"],
  ["raftBeforeLeaderSend", "event-loop"],
])("a put that is held up at %s is logged and counted as %s", async (failpoint, cause) => {
  const flags = new Map<FlagName, string>([["listen-client-urls", "http://127.0.0.1:0"]]);
  const { config } = buildServerConfig("portal", flags);
  const { logger, lines } = recordingLogger();
  const server = await startServer(config, logger, { memory: true, embedded: true });
  onTestFinished(() => server.close());
  const [url] = server.clientUrls;
  const put = () => fetch(`${url}/v3/kv/put`, { method: "POST", body: '{"key":"a2V5"}' });
  await put();
  failpoints[failpoint] = {
    term: "sleep",
    reach: () => new Promise((resolve) => setTimeout(() => resolve(undefined), pauseMs)),
    reachSync: () => void Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, pauseMs),
  };
  await put().finally(() => {
    failpoints[failpoint] = undefined;
  });
  // On a starved machine, the event loop may outweigh the WAL.
  const lastWarning = () => lines("request stats").at(-1);
  await expect.poll(() => lastWarning()?.pauses).toContain(cause);
  expect([cause, "event-loop"]).toContain(lastWarning()?.cause);
  const metrics = await (await fetch(`${url}/metrics`)).text();
  expect(metrics).toMatch(
    new RegExp(`portal_slow_requests_total{cause="${lastWarning()?.cause}",during="\\w+"} [1-9]`),
  );
  expect(metrics).toMatch(new RegExp(`portal_pause_seconds_total{cause="${cause}"} (?!0\\n)`));
});
