// Tests with real processes. Each test kills the processes that it started.

import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, afterEach, describe, expect, onTestFinished, test, vi } from "vitest";
import { measureStretch } from "../../../test/support/stretch.ts";
import { patience, patienceMs } from "../../base/testing/patience.ts";
import { groupMembers } from "../testing/group-members.ts";
import { parseStat } from "./proc-table.ts";
import { type HeldProcess, parseStatus, type SpawnOptions, systemProcesses } from "./processes.ts";
import { commandAs, findUser } from "./run-as.ts";

const folder = mkdtempSync(join(tmpdir(), "portal-processes-"));
const processes = systemProcesses();
const environment = { PATH: process.env.PATH ?? "/usr/bin:/bin" };
const started: HeldProcess[] = [];
let files = 0;

afterEach(() => {
  for (const { pid } of started.splice(0)) processes.signalGroup(pid, "SIGKILL");
});
afterAll(() => rmSync(folder, { recursive: true, force: true }));

async function spawn(command: string[], more: Partial<SpawnOptions> = {}) {
  const outputPath = join(folder, `log-${files++}`);
  const held = await processes.spawn({ command, environment, outputPath, ...more });
  started.push(held);
  return { ...held, output: () => readFileSync(more.outputPath ?? outputPath, "utf8") };
}

describe("a process", () => {
  test("does nothing until it is released, and then execs the program", async () => {
    const held = await spawn(["sh", "-c", "echo $$; echo wrong >&2; exit 3"]);
    expect(await processes.startTimeOf(held.pid)).toBe(held.startTime);
    expect(held.output()).toBe("");
    held.release();
    expect(await held.ended).toEqual({ exitCode: 3 });
    expect(held.output()).toBe(`${held.pid}\nwrong\n`);
    expect(await processes.startTimeOf(held.pid)).toBeUndefined();
  });

  test("gets its arguments, environment and directory unchanged, and appends its output", async () => {
    const outputPath = join(folder, "appended");
    writeFileSync(outputPath, "before\n");
    const script = 'echo "$1|$NAME|$(pwd -P)"';
    const held = await spawn(["sh", "-c", script, "sh", "a  b'\"$c"], {
      outputPath,
      environment: { ...environment, NAME: "x y" },
      directory: "/",
    });
    held.release();
    await held.ended;
    expect(held.output()).toBe(`before\na  b'"$c|x y|/\n`);
  });

  test("writes directly to its log file, without a pipe that could fill up", async () => {
    const script = "test -f /dev/fd/1 && test -f /dev/fd/2 && echo direct";
    const held = await spawn(["sh", "-c", script], { statusPath: join(folder, "direct") });
    held.release();
    await held.ended;
    expect(held.output()).toBe("direct\n");
  });

  test("writes its exit status to the status file", async () => {
    const statusPath = join(folder, "status");
    const done = await spawn(["sh", "-c", "exit 7"], { statusPath });
    done.release();
    expect(await done.ended).toEqual({ exitCode: 7 });
    expect(parseStatus(readFileSync(statusPath, "utf8"))).toEqual({ exitCode: 7 });

    const stopped = await spawn(["sleep", "60"], { statusPath });
    stopped.release();
    await vi.waitFor(async () => {
      expect(await groupMembers(stopped.pid)).toHaveLength(2);
    }, patience);
    processes.signalGroup(stopped.pid, "SIGTERM");
    expect(await stopped.ended).toEqual({ signal: "SIGTERM" });
    expect(parseStatus(readFileSync(statusPath, "utf8"))).toEqual({ signal: "SIGTERM" });
  });

  test("that cannot be started reports the reason", async () => {
    await expect(spawn(["no-such-program"])).rejects.toThrow(
      /there is no program "no-such-program" in the PATH/,
    );
    await expect(spawn([join(folder, "nothing")])).rejects.toThrow(/there is no program \//);
    const plain = join(folder, "plain");
    writeFileSync(plain, "");
    await expect(spawn([plain])).rejects.toThrow(/not executable/);
    await expect(spawn(["true"], { directory: "/no/such" })).rejects.toThrow(
      /the directory \/no\/such does not exist/,
    );
    await expect(spawn(["true"], { user: "no-such-user" })).rejects.toThrow(/no user no-such-user/);
    await expect(spawn(["true"], { outputPath: "/no/such/log" })).rejects.toThrow(/ENOENT/);
  });

  test.runIf(process.getuid?.() === 0)("runs as another user", async () => {
    const held = await spawn(["sh", "-c", "id -un; echo $USER; id -G"], { user: "nobody" });
    held.release();
    await held.ended;
    expect(held.output()).toMatch(/^nobody\nnobody\n\d+\n$/);
  });

  const canSetGroups = process.getuid?.() === 0 && existsSync("/usr/bin/setpriv");
  test.runIf(canSetGroups)(
    "has all its user's groups, and gets its environment only after dropping root",
    async () => {
      const id =
        "#!/bin/sh\ncase $1 in -G) echo 4321 4400 4401;; -un) echo ann;; *) echo 4321;; esac\n";
      writeFileSync(join(folder, "id"), id, { mode: 0o755 });
      vi.stubEnv("PATH", `${folder}:${environment.PATH}`);
      onTestFinished(() => void vi.unstubAllEnvs());
      const more = {
        user: "ann",
        directory: "/",
        environment: { ...environment, ODD: "a 'b'\n$c" },
      };
      const held = await spawn(
        ["sh", "-c", 'echo $$; id -u; id -G; echo "$ODD" >>/dev/stderr'],
        more,
      );
      held.release();
      await held.ended;
      expect(held.output()).toBe(`${held.pid}\n4321\n4321 4400 4401\na 'b'\n$c\n`);
      const check = await processes.run({ ...more, command: ["id", "-G"], timeoutMs: patienceMs });
      expect(check.output).toBe("4321 4400 4401");
      const asRoot = commandAs(await findUser("ann"), ["true"], { LD_PRELOAD: "mine.so" });
      expect([...Object.keys(asRoot.env), ...asRoot.command].join()).not.toMatch(/LD_PRELOAD|mine/);
    },
  );

  test("does not receive a signal meant for an earlier process with the same PID", async () => {
    const held = await spawn(["true"]);
    if (process.platform === "linux")
      processes.signal({ pid: held.pid, startTime: "1" }, "SIGKILL");
    held.release();
    expect(await held.ended).toEqual({ exitCode: 0 });
  });
});

describe("a group", () => {
  test("exists while any of its processes does, and is killed as a whole", async () => {
    const held = await spawn(["sh", "-c", "trap '' TERM; sleep 60 & sleep 60 & exit 0"]);
    held.release();
    await held.ended;
    expect(await groupMembers(held.pid)).not.toEqual([]);
    expect(await groupMembers(held.pid)).toHaveLength(2);
    expect(processes.signalGroup(held.pid, "SIGTERM")).toBe(true);
    expect(await groupMembers(held.pid)).not.toEqual([]);
    processes.signalGroup(held.pid, "SIGKILL");
    await vi.waitFor(async () => expect(await groupMembers(held.pid)).toEqual([]), patience);
  });

  test("reports its CPU time and memory", async () => {
    const held = await spawn(["sh", "-c", "while :; do :; done"]);
    held.release();
    await vi.waitFor(async () => {
      const [usage] = await groupMembers(held.pid);
      expect(usage?.cpuMs).toBeGreaterThan(50);
      expect(usage?.memoryBytes).toBeGreaterThan(100_000);
    }, patience);
  });
});

describe("a command", () => {
  test("returns its status and the start of its output", async () => {
    const command = ["sh", "-c", "echo fine; exit 4"];
    expect(await processes.run({ command, environment, timeoutMs: patienceMs })).toEqual({
      exitCode: 4,
      timedOut: false,
      output: "fine",
    });
  });

  test("is killed with its children when it times out", async () => {
    const command = ["sh", "-c", "sleep 60 & echo $$; wait"];
    const result = await processes.run({ command, environment, timeoutMs: 500 * measureStretch() });
    expect(result).toMatchObject({ signal: "SIGKILL", timedOut: true });
    const group = Number(result.output);
    await vi.waitFor(async () => expect(await groupMembers(group)).toEqual([]), patience);
  });
});

test("parses /proc/PID/stat", () => {
  const rest = "S 1 42 42 0 -1 4194304 1 0 0 0 5 6 7 8 20 0 1 0 98765 1000000 250 99";
  expect(parseStat(7, `7 (a) b) ${rest}`, 4_096)).toEqual({
    pid: 7,
    name: "a) b",
    parent: 1,
    group: 42,
    session: 42,
    startTime: "98765",
    cpuMs: 260,
    memoryBytes: 1_024_000,
  });
  expect(parseStat(7, `7 (gone) ${rest.replace("S", "Z")}`, 4_096)).toBeUndefined();
});
