// Tests an interrupted run. It starts the runner on this same file, whose inner test then hangs.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync } from "node:fs";
import { tmpdir } from "node:os";
import { expect, onTestFinished, test } from "vitest";
import { systemProcesses } from "../../src/io/process/processes.ts";
import { root, run } from "../support.mjs";

if (process.env.PORTAL_TEST_HANG) {
  test("hangs", async () => {
    // Imitate the worker of a dead agent, which is an orphan in its own process group.
    const orphan = ["-c", "sleep 600 >/dev/null 2>&1 & echo $!"];
    const { output } = await run("sh", orphan, { capture: true, detached: true });
    const bare = spawn("/bin/sleep", ["600"], { env: {}, detached: true });
    console.log(`hangs with ${JSON.stringify([tmpdir(), process.pid, bare.pid, Number(output)])}`);
    await once(bare, "exit");
  });
} else {
  test.runIf(existsSync("/proc")).for([
    ["SIGINT", 130],
    ["SIGTERM", 143],
  ])("on %s, a run leaves no processes or files", async ([signal, status]) => {
    const bystander = spawn("sleep", ["600"]);
    const runner = spawn(
      process.execPath,
      ["tools/test.mjs", "--reporter=default", import.meta.filename],
      {
        cwd: root,
        env: { ...process.env, PORTAL_TEST_HANG: "1" },
      },
    );
    onTestFinished(() => {
      for (const child of [bystander, runner]) child.kill();
    });
    let output = "";
    runner.stdout.on("data", (chunk) => {
      output += chunk;
    });
    const hanging = /hangs with (\[.*\])/;
    await expect.poll(() => output).toMatch(hanging);
    const [folder, ...pids] = JSON.parse(hanging.exec(output)[1]);

    runner.kill(signal);
    expect(await once(runner, "close")).toEqual([status, null]);
    expect(output).toContain(`interrupted by ${signal}`);
    const processes = systemProcesses();
    for (const pid of pids) await expect.poll(() => processes.startTimeOf(pid)).toBeUndefined();
    expect(await processes.startTimeOf(bystander.pid)).toBeDefined();
    expect(existsSync(folder)).toBe(false);
  });
}
