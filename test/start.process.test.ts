// Tests `npm start`, which starts and stops a member, the dashboard and an agent together.

import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdtempSync } from "node:fs";
import { get, type IncomingMessage } from "node:http";
import { connect, createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { afterAll, expect, onTestFinished, test, vi } from "vitest";
import { patience } from "../src/base/testing/patience.ts";
import type { WorkerView } from "../src/scheduler/commands/api/api.ts";
import { removeFolder } from "./support/remove-folder.ts";

const root = fileURLToPath(new URL("..", import.meta.url));
const folder = mkdtempSync(join(tmpdir(), "portal-start-"));
afterAll(() => removeFolder(folder));

async function freePort(): Promise<number> {
  const probe = createServer();
  await new Promise<void>((resolve) => probe.listen(0, "127.0.0.1", resolve));
  const { port } = probe.address() as { port: number };
  await new Promise((resolve) => probe.close(resolve));
  return port;
}

function isAlive(pid: number): boolean {
  try {
    process.kill(pid, 0);
    return true;
  } catch {
    return false;
  }
}

/** Starts the script on free ports, and waits for the dashboard. */
async function start(name: string) {
  const [clients, peers, dashboard] = [await freePort(), await freePort(), await freePort()];
  const args = [
    "--data-dir",
    join(folder, name),
    "--transfer-listen",
    `127.0.0.1:${dashboard}`,
    "--listen-client-urls",
    `http://127.0.0.1:${clients}`,
    "--listen-peer-urls",
    `http://127.0.0.1:${peers}`,
  ];
  const started = spawn(process.execPath, [join(root, "tools/start.mjs"), ...args]);
  let text = "";
  for (const stream of [started.stdout, started.stderr]) {
    stream.on("data", (chunk: Buffer) => {
      text += chunk.toString();
    });
  }
  const ended = new Promise<number | null>((resolve) => started.on("exit", resolve));
  const url = `http://127.0.0.1:${dashboard}`;
  const isServed = () =>
    fetch(`${url}/`).then(
      ({ ok }) => ok,
      () => false,
    );
  await vi.waitFor(async () => expect(await isServed(), text).toBe(true), patience);
  return { started, ended, url, clients, output: () => text };
}

/** Starts a worker that runs `script`, and returns the PIDs of its instances. */
async function runWorker(url: string, script: string, count: number, settings = {}) {
  const run = { command: [process.execPath, "-e", `${script}; setInterval(() => {}, 1000)`] };
  const created = await fetch(`${url}/manage/create`, {
    method: "POST",
    headers: { "content-type": "application/json" },
    body: JSON.stringify({ taskName: "demo", count, run, ...settings }),
  });
  expect(created.status).toBe(201);
  const getWorker = async () =>
    (await (await fetch(`${url}/manage/workers/demo`)).json()) as WorkerView;
  await vi.waitFor(
    async () => expect(await getWorker()).toMatchObject({ status: "running" }),
    patience,
  );
  return (await getWorker()).instances.map(({ pid }) => pid ?? 0);
}

test("npm start runs workers, serves the dashboard and stops everything on SIGINT", async () => {
  const { started, ended, url, clients, output } = await start("data");
  expect(output()).toContain(`dashboard  ${url}`);

  // Simulate cross-origin and DNS rebinding requests from a web page in a local browser.
  const write = async (headers: Record<string, string>) => {
    const options = { method: "POST", headers, body: '{"key":"YQ==","value":"YQ=="}' };
    return (await fetch(`http://127.0.0.1:${clients}/v3/kv/put`, options)).status;
  };
  expect(await write({ origin: "http://evil.example" })).toBe(403);
  const rebound = { port: clients, path: "/version", headers: { host: "evil.example" } };
  const reply = await new Promise<IncomingMessage>((resolve) => get(rebound, resolve));
  expect(reply.resume().statusCode).toBe(421);
  expect(await write({})).toBe(200);

  const pids = await runWorker(url, "", 3);
  expect(pids).toHaveLength(3);

  started.kill("SIGINT");
  expect(await ended).toBe(0);
  expect(pids.map(isAlive)).toEqual([false, false, false]);
  expect(output()).toContain("Portal has stopped; all data is on disk.");
  expect(output()).not.toContain("may still be running");
});

test("a second signal kills a web process that does not stop, and closes its address", async () => {
  const { started, ended, url, output } = await start("hurried");
  const [port, stopping] = [await freePort(), join(folder, "stopping")];
  const pids = await runWorker(
    url,
    `process.on("SIGTERM", () => fs.writeFileSync(${JSON.stringify(stopping)}, ""));
    http.createServer((_, reply) => reply.end()).listen(process.env.PORT)`,
    1,
    { expose: { port }, update: { order: "start-first" }, stop: { timeoutMs: 600_000 } },
  );
  onTestFinished(() => {
    for (const pid of pids) if (pid > 0 && isAlive(pid)) process.kill(pid, "SIGKILL");
  });
  await vi.waitFor(() => fetch(`http://127.0.0.1:${port}/`), patience);
  started.kill("SIGINT");
  await expect.poll(() => existsSync(stopping)).toBe(true);
  // A quicker signal would count as an echo of the first.
  await setTimeout(250);
  started.kill("SIGINT");
  expect(await ended).toBe(0);
  await expect(once(connect(port, "127.0.0.1"), "connect")).rejects.toThrow("ECONNREFUSED");
  // An orphan remains a zombie until its new parent reaps it.
  await expect.poll(() => pids.map(isAlive)).toEqual([false]);
  expect(output()).toContain("Portal has stopped");
  expect(output()).not.toContain("some workers");
});
