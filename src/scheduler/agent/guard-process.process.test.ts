import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, mkdtempSync, rmdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, test } from "vitest";
import { directoryVariable } from "../../io/process/marks.ts";
import { systemProcesses } from "../../io/process/processes.ts";
import { runFileName } from "../instance/run-record.ts";
import { deadlineFileName, guardFileName } from "./deadline.ts";
import { guard } from "./guard.ts";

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
      write(guardFileName, { pid: process.pid, startTime: "1" });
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
