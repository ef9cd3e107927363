// Tests members whose threads are stuck in system calls. Opening a FIFO without a writer blocks a
// thread in the kernel as a hung disk does, and needs no privileges.

import { execFileSync } from "node:child_process";
import * as fs from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, expect, onTestFinished, test, vi } from "vitest";
import { patienceMs } from "../../src/base/testing/patience.ts";
import { Client } from "../../src/client/client.ts";
import { CompactionWorker } from "../../src/store/storage/lsm/compaction/compaction-worker.ts";
import type { MergeJob } from "../../src/store/storage/lsm/compaction/merge-runs.ts";
import { defaultTuning } from "../../src/store/storage/lsm/tuning.ts";
import { type ServerOptions, startPortal } from "../support/servers.mjs";

/** An ES module as the entry point would start the thread pool before it can set its size. */
const launcher = join(import.meta.dirname, "../../bin/portal.cjs");

function setUp() {
  const folder = fs.mkdtempSync(join(tmpdir(), "portal-blocked-"));
  onTestFinished(() => fs.rmSync(folder, { recursive: true, force: true }));
  const [fifo, dataDir] = [join(folder, "fifo"), join(folder, "data")];
  /** Starts a member that first runs `code`, in which `fs` and `fifo` are defined. */
  const start = async (code = "", options: ServerOptions = {}) => {
    const script = join(folder, "preload.cjs");
    const head = `const fs = require("node:fs"), fifo = ${JSON.stringify(fifo)};`;
    fs.writeFileSync(script, `${head} ${code}; require("node:module").syncBuiltinESMExports();`);
    const env = { NODE_OPTIONS: `--require ${script}` };
    const server = await startPortal({ dataDir, env, args: ["--log-level=info"], ...options });
    const client = new Client({ endpoints: server.endpoint, timeoutMs: patienceMs });
    onTestFinished(async () => {
      await client.close();
      await server.stop();
    });
    return { server, client };
  };
  const block = () => void execFileSync("mkfifo", [fifo]);
  const unblock = () => {
    const descriptor = fs.openSync(fifo, "r+");
    fs.rmSync(fifo);
    fs.closeSync(descriptor);
  };
  return { folder, fifo, dataDir, start, block, unblock };
}

describe.skipIf(process.platform === "win32")("a blocked thread", () => {
  test("a read that blocks the main thread is logged while it hangs", async () => {
    const { dataDir, start, block, unblock } = setUp();
    const first = await start();
    for (const key of ["a", "b", "c"]) await first.client.put(key, key.repeat(100_000));
    await first.server.terminate();
    const { server, client } = await start(`const { readSync } = fs;
      fs.readSync = (...words) => {
        if (fs.existsSync(fifo)) fs.closeSync(fs.openSync(fifo, "r"));
        return readSync(...words);
      }`);
    block();
    const reading = client.get("b");
    await expect.poll(() => server.output).toContain("a read has been blocking the member for 1s");
    const line = server.output.split("\n").find((one) => one.includes("blocking the member"));
    const { level, path, ts } = JSON.parse(line ?? "");
    expect([level, path]).toEqual(["error", expect.stringContaining(`${dataDir}/member/tables/`)]);
    expect(Date.parse(ts)).toBeGreaterThan(Date.now() - 3_600_000);
    unblock();
    await reading;
    await expect.poll(() => server.output).toContain("a blocking read");
  });

  test("a member with 24 stuck operations still writes its log, and SIGTERM ends it", async () => {
    const { folder, start, block } = setUp();
    const log = join(folder, "log");
    const code = `const { open } = fs;
      let isHung = false;
      fs.open = (path, ...rest) => open(isHung ? fifo : path, isHung ? "r" : rest[0], ...rest.slice(1));
      process.on("SIGWINCH", () => {
        for (let count = 0; count < 24; count++) open(fifo, "r", () => {});
        isHung = true;
        console.error("now hung");
      })`;
    const { server, client } = await start(code, {
      command: [process.execPath, launcher, "server"],
      args: [`--log-outputs=${log}`],
    });
    await client.put("key", "a value that the shutdown has to flush");
    block();
    server.signal("SIGWINCH");
    await expect.poll(() => server.output).toContain("now hung");
    server.signal("SIGTERM");
    expect(await server.exited).toEqual({ status: null, signal: "SIGKILL" });
    expect(fs.readFileSync(log, "utf8")).toMatch(/without a clean shutdown.*the disk is hung/);
  });

  test("the disk monitor learns of a call that blocks the compaction thread", async () => {
    const { folder, fifo, block, unblock } = setUp();
    block();
    const track = vi.fn((_name: string, _path: string, result: Promise<never>) => result);
    const worker = new CompactionWorker({ track } as never);
    const inputs = [{ isOldest: true, runs: [{ segments: [{ file: "fifo", fileBytes: 1 }] }] }];
    const job = { folder, number: 1, tuning: defaultTuning, inputs } as unknown as MergeJob;
    const failing = expect(worker.run(job, new AbortController().signal)).rejects.toThrow();
    await expect.poll(() => track.mock.calls[0]?.slice(0, 2)).toEqual(["opening a file", fifo]);
    unblock();
    await failing;
    await track.mock.calls[0]?.[2];
    await worker.close();
  });
});
