// A second request to stop kills the workers without their grace periods, so one signal must count once.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { text } from "node:stream/consumers";
import { expect, test } from "vitest";
import { isWindows } from "./platform.mjs";

const program = `
  const { onShutdown } = await import("${new URL("shutdown.mjs", import.meta.url)}");
  await onShutdown((signal) => {
    console.log(signal);
    setTimeout(() => process.exit(), 1_200);
  });
  setInterval(() => {}, 1_000);
  console.error("ready");`;

test.skipIf(isWindows)("a signal that also ends the parent requests only one stop", async () => {
  const words = ["-c", '"$0" --input-type=module -e "$1"; true', process.execPath, program];
  const parent = spawn("sh", words, { detached: true });
  const output = text(parent.stdout);
  await once(parent.stderr, "data");
  process.kill(-parent.pid, "SIGTERM");
  expect(await output).toBe("SIGTERM\n");
});

test.skipIf(isWindows)("a signal that npm also forwards requests only one stop", async () => {
  const twice = `${program}; process.emit("SIGINT"); process.emit("SIGINT");`;
  const child = spawn(process.execPath, ["--input-type=module", "-e", twice]);
  expect(await text(child.stdout)).toBe("SIGINT\n");
});
