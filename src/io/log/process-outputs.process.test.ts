// Tests the log of real processes. A FIFO that is full blocks a write as a hung disk does.

import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import * as fs from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { describe, expect, onTestFinished, test } from "vitest";
import { startPortal } from "../../../test/support/servers.mjs";

function temporaryPath(): string {
  const folder = fs.mkdtempSync(join(tmpdir(), "portal-log-"));
  onTestFinished(() => fs.rmSync(folder, { recursive: true, force: true }));
  return join(folder, "output");
}

/** Returns a full FIFO, and a function that empties it and returns all text read so far. */
function fullFifo(): { path: string; drain: () => string } {
  const path = temporaryPath();
  execFileSync("mkfifo", [path]);
  const descriptor = fs.openSync(path, fs.constants.O_RDWR | fs.constants.O_NONBLOCK);
  onTestFinished(() => fs.closeSync(descriptor));
  const untilBlocked = (step: () => void) =>
    expect(() => {
      for (;;) step();
    }).toThrow("EAGAIN");
  const buffer = Buffer.alloc(4096, " ");
  untilBlocked(() => fs.writeSync(descriptor, buffer));
  let text = "";
  const drain = () => {
    untilBlocked(() => {
      text += buffer.toString("utf8", 0, fs.readSync(descriptor, buffer));
    });
    return text;
  };
  return { path, drain };
}

/** Runs `code` with captured outputs, and with stdout and stderr redirected to one file. */
async function runScript(code: string) {
  const path = temporaryPath();
  const file = fs.openSync(path, "a");
  const folder = pathToFileURL(join(import.meta.dirname, "../../../dist/src/io/log"));
  const script = `import { captureProcessOutputs } from "${folder}/process-outputs.js";
    import { FileSink } from "${folder}/file-sink.js";
    import { Watchdog } from "${folder}/watchdog.js";
    import { systemClock } from "${folder}/../time/clock.js";
    const outputs = captureProcessOutputs(); ${code}`;
  const child = spawn(process.execPath, ["--input-type=module", "-e", script], {
    stdio: ["ignore", file, file],
  });
  onTestFinished(() => void child.kill("SIGKILL"));
  fs.closeSync(file);
  const [status, signal] = await once(child, "exit");
  return { status, signal, text: fs.readFileSync(path, "utf8") };
}

test("writes queued lines in order before an uncaught exception", async () => {
  const { status, text } = await runScript(`
    for (let at = 0; at < 5; at++) (at % 2 ? console.log : console.error)("line " + at);
    setImmediate(() => { console.log("a"); console.log("b"); throw new Error("a bug"); });`);
  expect(text).toMatch(/^line 0\nline 1\nline 2\nline 3\nline 4\na\nb\n.*Error: a bug/s);
  expect(status).toBe(1);
});

test("reports a crash that follows a long block of the event loop", async () => {
  const { status, text } = await runScript(`
    console.log("a");
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1100);
    throw new Error("a bug");`);
  expect([status, text]).toEqual([1, expect.stringMatching(/^a\n.*Error: a bug/s)]);
});

test("the watchdog ends a blocked process that has a pending SIGTERM", async () => {
  const statusPath = temporaryPath();
  fs.writeFileSync(statusPath, "SigPnd:\t0000000000000000\nShdPnd:\t0000000000004000\n");
  const templates = { blocked: "{name} {path} {seconds}\n", exiting: "exiting {seconds}\n" };
  const options = JSON.stringify({ templates, targets: [2], statusPath });
  const { signal, text } = await runScript(`
    const block = () => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0);
    new Watchdog(${options}, { clock: systemClock }).run("a read", "/d/1", block);`);
  expect([signal, text]).toEqual(["SIGKILL", "a read /d/1 1\nexiting 5\n"]);
});

describe.skipIf(process.platform === "win32")("with a log file that hangs", () => {
  test("a crash still ends the process, and is reported on the other output", async () => {
    const { signal, text } = await runScript(`
      const sink = new FileSink();
      await sink.open(${JSON.stringify(fullFifo().path)});
      const hung = outputs.add("hung", sink);
      const write = (text) => [hung, process.stderr].forEach((one) => one.write(text));
      outputs.log = { fatal: (_, { error }) => write(error) };
      write("a line");
      setImmediate(() => { throw new Error("a bug"); });`);
    expect([signal, text]).toEqual(["SIGKILL", expect.stringContaining("Error: a bug")]);
  });

  test.each([
    ["without", []],
    ["with", ["--enable-log-rotation"]],
  ])("a member %s rotation serves, names the file and catches up", async (_, flags) => {
    const { path, drain } = fullFifo();
    const server = await startPortal({
      args: [`--log-outputs=${path}`, "--log-level=info", ...flags],
    });
    onTestFinished(() => server.stop());
    await expect.poll(() => server.output).toContain(`the log output ${path} is stalled`);
    expect((await fetch(`http://${server.endpoint}/readyz`)).status).toBe(200);
    const metrics = await (await fetch(`http://${server.endpoint}/metrics`)).text();
    const sample = metrics.split(`portal_log_output_stalled_seconds{output="${path}"} `)[1];
    expect(Number.parseFloat(sample ?? "")).toBeGreaterThanOrEqual(1);
    await expect.poll(drain).toMatch(/Running.*ready to serve.*has recovered; 0 lines/s);
    expect(await server.terminate()).toEqual({ status: 0, signal: null });
    expect(drain()).toContain("closed the member");
  });

  test("SIGTERM stops a member", async () => {
    const args = [`--log-outputs=${fullFifo().path},stderr`, "--log-level=info"];
    const server = await startPortal({ args });
    onTestFinished(() => server.stop());
    expect(await server.terminate()).toEqual({ status: null, signal: "SIGTERM" });
    expect(server.output).toContain("closed the member");
  });
});
