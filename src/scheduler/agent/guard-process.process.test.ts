import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, mkdtempSync, readFileSync, rmdirSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { systemDisk } from "../../io/disk/disk.ts";
import { directoryVariable } from "../../io/process/marks.ts";
import { systemProcesses } from "../../io/process/processes.ts";
import { uptimeMs } from "../../io/time/suspend-aware-clock.ts";
import { agentProcessFileName } from "./companion/process-identity.ts";
import { recordAdminSocket } from "./front-door/close-ports.ts";
import { guard } from "./guard/guard.ts";
import { runFileName } from "./instance/run-record.ts";
import { deadlineFileName } from "./lease/deadline.ts";

test.runIf(process.platform === "linux")(
  "the guard survives read errors and kills a process that left the group",

  async () => {
    const dataFolder = mkdtempSync(join(tmpdir(), "portal-guard-"));
    const write = (path: string, value: object) =>
      writeFileSync(join(dataFolder, path), JSON.stringify(value));
    const folder = join(dataFolder, "instances/web/0");
    mkdirSync(folder, { recursive: true });
    const stray = spawn("sleep", ["600"], {
      detached: true,
      env: { [directoryVariable]: folder, PATH: "/bin:/usr/bin" },
    });
    try {
      await once(stray, "spawn");
      const bootId = await systemProcesses().bootId();
      const gone = { pid: 2 ** 30, startTime: "1" };
      write(join("instances/web/0", runFileName), {
        worker: "web",
        slot: "0",
        generation: 1,
        fencingToken: 1,
        whenCutOff: "stop",
        bootId,
        ...gone,
        startedAt: 1,
        restarts: 0,
        restartsAsked: 0,
      });
      // A directory in place of the file can be opened but not read.
      mkdirSync(join(dataFolder, deadlineFileName));
      const guarding = guard(dataFolder);
      const soon = new Promise((resolve) => setTimeout(resolve, 100, "still there"));
      expect(await Promise.race([guarding, soon])).toBe("still there");
      const ended = once(stray, "exit");
      rmdirSync(join(dataFolder, deadlineFileName));
      write(deadlineFileName, { bootId, stopAtMs: 1, killAtMs: 2, agent: gone });
      expect(await ended).toEqual([null, "SIGKILL"]);
      await guarding;
    } finally {
      stray.kill("SIGKILL");
      rmSync(dataFolder, { recursive: true, force: true });
    }
  },
);

/** Guards one worker whose agent is gone, while the only member is down. */
async function duringOutage(whenCutOff: string, leftMs: number) {
  const processes = systemProcesses();
  const dataFolder = mkdtempSync(join(tmpdir(), "portal-guard-"));
  const write = (path: string, value: object) =>
    writeFileSync(join(dataFolder, path), JSON.stringify(value));
  const identify = async (pid = 0) => ({ pid, startTime: await processes.startTimeOf(pid) });
  const worker = spawn("sleep", ["600"], { detached: true });
  const exited = once(worker, "exit");
  const bootId = await processes.bootId();
  mkdirSync(join(dataFolder, "instances/web/0"), { recursive: true });
  write(join("instances/web/0", runFileName), {
    ...{ worker: "web", slot: "0", generation: 1, fencingToken: 1, whenCutOff, bootId },
    ...{ ...(await identify(worker.pid)), startedAt: 1, restarts: 0, restartsAsked: 0 },
  });
  write(agentProcessFileName, await identify(process.pid));
  const atMs = uptimeMs() + leftMs;
  const member = { addresses: [{ path: join(dataFolder, "member") }], ttlMs: 600_000 };
  const agent = { pid: 2 ** 30, startTime: "1" };
  write(deadlineFileName, { bootId, stopAtMs: atMs, killAtMs: atMs, agent, member });
  const guarding = guard(dataFolder);
  onTestFinished(async () => {
    worker.kill("SIGKILL");
    stopAgent();
    await guarding;
    rmSync(dataFolder, { recursive: true, force: true });
  });
  const read = () => JSON.parse(readFileSync(join(dataFolder, deadlineFileName), "utf8"));
  const stopAgent = () => write(agentProcessFileName, agent);
  return { exited, stopAgent, isExtended: () => read().stopAtMs > atMs };
}

const onLinux = test.runIf(process.platform === "linux");

onLinux("the guard extends the deadline during an outage, unless it has passed", async () => {
  await expect.poll((await duringOutage("stop", 120_000)).isExtended).toBe(true);
  const late = await duringOutage("stop", -1);
  await late.exited;
  expect(late.isExtended()).toBe(false);
});

onLinux("the guard stops a service with kept data only when no agent is running", async () => {
  const { exited, stopAgent } = await duringOutage("pinned", -1);
  const soon = new Promise((resolve) => setTimeout(resolve, 300, "running"));
  expect(await Promise.race([exited, soon])).toBe("running");
  stopAgent();
  await exited;
});

onLinux("the guard of a missing agent stops the ports, the forwarder and Caddy", async () => {
  const processes = systemProcesses();
  const dataFolder = mkdtempSync(join(tmpdir(), "portal-guard-"));
  onTestFinished(() => rmSync(dataFolder, { recursive: true, force: true }));
  const write = (path: string, value: object) =>
    writeFileSync(join(dataFolder, path), JSON.stringify(value));
  const exits: unknown[] = [];
  for (const name of ["caddy", "forwarder"]) {
    const child = spawn("sleep", ["600"]).on("exit", (_, signal) => exits.push([name, signal]));
    onTestFinished(() => void child.kill("SIGKILL"));
    const { pid = 0 } = child;
    write(`${name}.json`, { pid, startTime: await processes.startTimeOf(pid) });
  }
  const admin = createServer(({ method, url }, response) => {
    if (method === "POST") exits.push(["ports", url]);
    response.end('{"apps":{}}');
  }).listen(join(dataFolder, "admin"));
  onTestFinished(() => void admin.close());
  await recordAdminSocket(dataFolder, join(dataFolder, "admin"), systemDisk);
  const stopAtMs = uptimeMs() + 200;
  const agent = { pid: 2 ** 30, startTime: "1" };
  write(deadlineFileName, {
    bootId: await processes.bootId(),
    stopAtMs,
    killAtMs: stopAtMs,
    agent,
  });
  await guard(dataFolder);
  expect(uptimeMs()).toBeGreaterThanOrEqual(stopAtMs);
  await expect
    .poll(() => exits)
    .toEqual([
      ["ports", "/load"],
      ["forwarder", "SIGTERM"],
      ["caddy", "SIGTERM"],
    ]);
});
