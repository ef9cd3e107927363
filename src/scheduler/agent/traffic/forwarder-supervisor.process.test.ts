// Runs the agent's side against a stand-in for the forwarder that sends invalid messages.
import { mkdtempSync, rmSync } from "node:fs";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { silentLogger as log } from "../../../base/log/logger.ts";
import { systemDisk as disk } from "../../../io/disk/disk.ts";
import { systemNetwork as network } from "../../../io/net/network.ts";
import { MemoryProcesses } from "../../../io/testing/memory-processes.ts";
import { SteppedClock } from "../../../io/testing/stepped-clock.ts";
import { systemClock as clock } from "../../../io/time/clock.ts";
import type { EndpointRecord } from "../../shared/model/endpoint-records.ts";
import { forwarderLink } from "../forwarder/forwarder-link.ts";
import { reportOf } from "../request-log/testing/reports.ts";
import { ForwarderSupervisor } from "./forwarder-supervisor.ts";

test.skipIf(process.platform === "win32")(
  "accepts only valid reports on the workers that the forwarder serves",
  async () => {
    const dataFolder = mkdtempSync(join(tmpdir(), "portal-forwarder-"));
    const socket = join(dataFolder, "socket");
    const report = { machine: "here", addresses: [], revision: 1, busy: [] };
    const requests = reportOf("web", [{}]);
    const messages = [
      { requests: reportOf("../web", [{}]) },
      { requests: reportOf("web", [{ path: "/".repeat(1_000) }]) },
      { requests },
      { line: { level: "missing", msg: "text" } },
      { listener: { worker: "other/name", report } },
      { listener: { worker: "web", report: "text" } },
      { listener: { worker: "web", report: { ...report, extra: "text" } } },
    ];
    const text = messages.map((message) => `${JSON.stringify(message)}\n`).join("");
    const server = createServer((agent) => agent.resume().write(text)).listen(socket);
    const reports: unknown[] = [];
    const supervisor = new ForwarderSupervisor(
      { agent: "one", machine: "here", dataFolder, socket },
      {
        ...{ disk, network, clock, log, processes: new MemoryProcesses({ clock, disk }) },
        ensureFolder: async () => {},
        onRequests: (received) => reports.push(received),
        onReport: (...received) => reports.push(received),
      },
    );
    onTestFinished(async () => {
      await supervisor.close(true);
      server.close();
      rmSync(dataFolder, { recursive: true, force: true });
    });
    const record = { site: {} } as EndpointRecord;
    supervisor.update([{ id: "web/0", agent: "one", worker: "web", record, modRevision: 1 }]);
    await expect.poll(() => reports).toEqual([requests, ["web", report]]);
  },
);

test.skipIf(process.platform === "win32").each([
  ["fails", () => Promise.reject(new Error("EIO"))],
  ["hangs", () => new Promise<boolean>(() => {})],
])("keeps pinging the same forwarder while the disk %s", async (_, exists) => {
  const dataFolder = mkdtempSync(join(tmpdir(), "portal-forwarder-"));
  const socket = join(dataFolder, "socket");
  let pings = 0;
  const server = createServer().listen(socket);
  server.once("connection", (agent) => {
    const link = forwarderLink(agent, ({ isPing }) => {
      if (isPing) pings++;
      link.send({});
    });
  });
  const clock = new SteppedClock();
  const supervisor = new ForwarderSupervisor(
    { agent: "one", machine: "here", dataFolder, socket, siteSocket: socket },
    {
      ...{ network, clock, log, processes: new MemoryProcesses({ clock, disk }) },
      disk: { ...disk, exists },
      ensureFolder: async () => {},
      onReport: () => {},
    },
  );
  onTestFinished(() => {
    void supervisor.close(true);
    server.close();
    rmSync(dataFolder, { recursive: true, force: true });
  });
  supervisor.update([]);
  await expect.poll(() => clock.timers).toBe(1);
  await clock.advance(20_000);
  expect(pings).toBeGreaterThan(15);
});
