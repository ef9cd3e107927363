import { spawn } from "node:child_process";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { beforeEach, expect, onTestFinished, test, vi } from "vitest";
import { useFolder } from "../../test/support/hooks.mjs";
import { hasRunTests, runLogged } from "./run-logged.mjs";

const logFile = join(useFolder("logged"), "part.log");
const options = { logFile, timeoutMs: 600_000 };
const waiting = "trap 'echo cleaned; exit 0' TERM; echo waiting; while :; do sleep 0.1; done";
const isWaiting = () => readFileSync(logFile, "utf8").includes("\nwaiting\n");

beforeEach(() => {
  const write = vi.spyOn(process.stdout, "write").mockReturnValue(true);
  return () => write.mockRestore();
});

test("reports the last totals and the failures of a command", async () => {
  const command =
    "echo 1 passed, 0 failed; echo ' FAIL seed 7' >&2; echo 2 passed, 1 failed; false";
  expect(await runLogged(command, options)).toMatchObject({
    state: "failed",
    totals: "2 passed, 1 failed",
    failures: ["FAIL seed 7"],
  });
  expect((await runLogged("true", options)).state).toBe("passed");
});

test("recognizes a command that could not start its tests", async () => {
  expect(hasRunTests(await runLogged("echo 0 passed, 0 failed; false", options))).toBe(false);
  expect(hasRunTests(await runLogged("echo FAIL seed 7; false", options))).toBe(true);
});

test("a command that exceeds its time fails, even if it then exits cleanly", async () => {
  vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout"] });
  onTestFinished(() => vi.useRealTimers());
  const outcome = runLogged(waiting, options);
  while (!isWaiting()) await new Promise(setImmediate);
  vi.advanceTimersByTime(options.timeoutMs);
  expect(await outcome).toMatchObject({
    state: "failed",
    failures: ["FAIL the command did not finish within 10 min 0 s"],
  });
});

test("an interrupted command can clean up, and does not count as passed", async () => {
  const outcome = runLogged(waiting, options);
  await expect.poll(isWaiting).toBe(true);
  process.kill(process.pid, "SIGHUP");
  expect((await outcome).state).toBe("interrupted");
  expect(readFileSync(logFile, "utf8")).toMatch(/\ncleaned\n$/);
});

test("a process that a command leaves behind does not delay its result", async () => {
  expect((await runLogged("sleep 9999 & true", options)).state).toBe("passed");
});

test("a command stops if its runner is killed", async () => {
  const [started, stopped] = [`${logFile}.started`, `${logFile}.stopped`];
  const command = `exec 2>/dev/null; trap 'touch "${stopped}"; exit' TERM; touch "${started}"; while :; do sleep 0.1; done`;
  const program = `import("./run-logged.mjs").then((it) => it.runLogged(...${JSON.stringify([command, options])}))`;
  const runner = spawn(process.execPath, ["-e", program], { cwd: import.meta.dirname });
  await expect.poll(() => existsSync(started)).toBe(true);
  runner.kill("SIGKILL");
  await expect.poll(() => existsSync(stopped)).toBe(true);
});
