// Tests "portal-kv/worker" under a real instance with its channel, when run standalone, and in the
// documentation's examples.

import { execFile, spawn } from "node:child_process";
import { mkdtempSync, readFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { formatWithOptions, promisify } from "node:util";
import { afterAll, expect, test, vi } from "vitest";
import { patience } from "../src/base/testing/patience.ts";
import { op, Portal } from "../src/index.ts";
import { systemDisk } from "../src/io/disk/disk.ts";
import { systemNetwork } from "../src/io/net/network.ts";
import { systemProcesses } from "../src/io/process/processes.ts";
import { groupMembers } from "../src/io/testing/group-members.ts";
import { systemClock } from "../src/io/time/clock.ts";
import { channelsIn } from "../src/scheduler/agent/assignment/worker-channel.ts";
import { createInstances } from "../src/scheduler/agent/instance/create-instances.ts";
import {
  type WorkerSpecInput,
  workerSpecSchema,
} from "../src/scheduler/shared/model/worker-spec.ts";
import type {
  AgentMessage,
  WorkerMessage,
} from "../src/scheduler/shared/protocols/worker-messages.ts";
import { Worker } from "../src/scheduler/worker/worker.ts";
import { removeFolder } from "./support/remove-folder.ts";

const root = fileURLToPath(new URL("..", import.meta.url));
const hello = join(root, "examples/worker/hello.mjs");
const folder = mkdtempSync(join(tmpdir(), "portal-worker-"));
const processes = systemProcesses();
const dependencies = { clock: systemClock, disk: systemDisk, network: systemNetwork, processes };
const runner = join(root, "dist/src/scheduler/worker/run-threads.js");
const createInstance = createInstances(
  { environment: { PATH: process.env.PATH }, threadRunner: [process.execPath, runner] },
  dependencies,
);
const openChannel = channelsIn({ folder, secret: "secret" }, dependencies);
const readyByMessage = { ready: { probe: { message: "ready" as const } } };
const cleanups: (() => Promise<unknown>)[] = [];

afterAll(async () => {
  await Promise.all(cleanups.map((end) => end()));
  await removeFolder(folder);
});

/** Starts an instance with its channel, as an agent does. */
async function start(spec: Omit<WorkerSpecInput, "name">) {
  const own = mkdtempSync(join(folder, "i"));
  const messages: WorkerMessage[] = [];
  const channel = await openChannel({
    name: own,
    onMessage: (message) => {
      messages.push(message);
      instance.receive(message);
    },
  });
  const order = { worker: "demo", slot: "2", generation: 1, fencingToken: 5, restartsAsked: 0 };
  const environment = { PORTAL_WORKER: "demo", PORTAL_SLOT: "2", PORTAL_CHANNEL: channel.path };
  const complete = workerSpecSchema.parse({ name: "demo", directory: root, ...spec });
  const instance = createInstance(
    { ...order, spec: complete, folder: own, environment },
    {
      detached: new AbortController().signal,
      changed: () => undefined,
      warn: () => undefined,
      mayBegin: () => true,
      send: (message) => channel.send(message),
    },
  );
  cleanups.push(async () => {
    await instance.stop(0);
    await channel.close();
  });
  instance.start();
  return { instance, channel, messages, log: () => readFileSync(join(own, "log"), "utf8") };
}

test("a worker reports readiness, receives configuration changes and stops gracefully", async () => {
  const run = { command: [process.execPath, hello] };
  const { instance, channel, log } = await start({ run, checks: readyByMessage });
  await vi.waitFor(() => expect(instance.facts.ready).toBe(true), patience);
  expect(log()).toContain("hello from demo/2, 1\n");
  channel.configure({ GREETING: "good evening" });
  await vi.waitFor(() => expect(log()).toContain("good evening from demo/2"), patience);
  await instance.stop();
  expect(log()).toMatch(/goodbye from demo\/2\n$/);
  expect(instance.facts).toMatchObject({ exitCode: 0 });
});

test("threads become ready together, restart individually and stop gracefully", async () => {
  const module = "test/support/programs/worker-threads.mjs";
  const run = { module, threadCount: 3, arguments: ["1", join(folder, "failed")] };
  const restart = { minDelayMs: 10 };
  const { instance, messages, log } = await start({ run, restart, checks: readyByMessage });
  await vi.waitFor(() => expect(instance.facts.ready).toBe(true), patience);
  // A thread's output and its ready message travel separately, so wait for the output too.
  await vi.waitFor(() => expect(log().match(/main of \d true\n/g)).toHaveLength(3), patience);
  expect(log()).toContain("Error: deliberate failure");
  expect(log().match(/thread 1 of 3\n/g)).toHaveLength(2);
  expect(log()).toMatch(/thread 1 exited with code 1; restarting in \d+ ms/);
  expect(messages.filter(({ type }) => type === "ready")).toHaveLength(1);
  await vi.waitFor(() => expect(instance.facts.progress).toBeCloseTo(1 / 3), patience);
  expect(instance.facts.restarts).toBe(0);
  await instance.stop();
  expect(log().match(/thread \d says good bye\n/g)).toHaveLength(3);
  expect(instance.facts).toMatchObject({ exitCode: 0 });
});

test.each([1, 3])(
  "an instance fails when none of its %i threads can load the module",
  async (threadCount) => {
    const run = { module: "test/support/not-there.mjs", threadCount };
    const { instance, log } = await start({ run, restart: { minDelayMs: 60_000 } });
    await vi.waitFor(() => expect(instance.facts).toMatchObject({ exitCode: 1 }), patience);
    expect(instance.facts.ready).toBe(false);
    expect(log()).toContain("Cannot find module");
  },
);

test("a thread that only reads its configuration exits immediately on stop", async () => {
  const run = { module: "test/support/programs/worker-listener.mjs" };
  const { instance, log } = await start({ run, checks: readyByMessage });
  await vi.waitFor(() => expect(instance.facts.ready).toBe(true), patience);
  await vi.waitFor(() => expect(log()).toBe("hello\n"), patience);
  await instance.stop();
  expect(instance.facts).toMatchObject({ exitCode: 0 });
});

test("a thread that only waits for its signal stays alive until the signal aborts", async () => {
  const run = { module: "test/support/programs/worker-waiter.mjs" };
  const { instance, log } = await start({ run, checks: readyByMessage });
  await vi.waitFor(() => expect(instance.facts.ready).toBe(true), patience);
  await instance.stop();
  expect(log()).toBe("good bye\n");
  expect(instance.facts).toMatchObject({ exitCode: 0 });
});

test("the programs in examples/worker/ run standalone until Ctrl-C", async () => {
  for (const [name, expected] of [
    ["hello.mjs", /^hello from worker\/0, 1\n(.*\n)*goodbye from worker\/0\n$/],
    ["web.mjs", /^listening on http:.*\n$/],
  ] as const) {
    const file = join(root, "examples/worker", name);
    const child = spawn(process.execPath, [file], { env: { PATH: process.env.PATH, PORT: "0" } });
    let output = "";
    child.stdout.on("data", (chunk: Buffer) => {
      output += chunk;
    });
    const ended = new Promise((resolve) => child.on("exit", resolve));
    await vi.waitFor(() => expect(output).toContain("\n"), patience);
    child.kill("SIGINT");
    expect(await ended).toBe(0);
    expect(output).toMatch(expected);
  }
});

test("a process that its agent has not released exits with the agent", async () => {
  const script = `
    import { systemProcesses } from "./dist/src/io/process/processes.js";
    const environment = { PATH: process.env.PATH };
    const outputPath = ${JSON.stringify(join(folder, "held"))};
    const options = { command: ["sleep", "60"], environment, outputPath };
    console.log((await systemProcesses().spawn(options)).pid);
    process.kill(process.pid, "SIGKILL");`;
  const args = ["--input-type=module", "-e", script];
  const { stdout } = await promisify(execFile)(process.execPath, args, { cwd: root }).catch(
    (error: { stdout: string }) => error,
  );
  const pid = Number(stdout);
  expect(pid).toBeGreaterThan(1);
  await vi.waitFor(async () => expect(await groupMembers(pid)).toEqual([]), patience);
});

test("the examples in docs/apps/workers.md print the documented output", async () => {
  const portal = await Portal.start({ memory: true });
  cleanups.push(() => portal.close());
  const page = readFileSync(join(root, "docs/apps/workers.md"), "utf8");
  const blocks = [...page.matchAll(/^```js\n(.*?)^```$/gms)];
  expect(blocks.length).toBeGreaterThan(3);
  for (const [, code = ""] of blocks) {
    const promised = [...code.matchAll(/\/\/ -> (.*)$/gm)].map((match) => match[1]);
    expect(await runBlock(code, portal.endpoints[0] ?? ""), code).toEqual(promised);
  }
});

/**
 * Runs a code block under a fake agent that changes GREETING and then stops the worker. Resolves to
 * the printed lines.
 */
async function runBlock(code: string, endpoints: string): Promise<string[]> {
  const lines: string[] = [];
  const log = (...args: unknown[]) => lines.push(formatWithOptions({ colors: false }, ...args));
  const listeners: ((message: AgentMessage) => void)[] = [];
  const deliver = (message: AgentMessage) => {
    for (const listener of listeners) listener(message);
  };
  const environment = {
    PORTAL_WORKER: "demo",
    PORTAL_GENERATION: "1",
    PORTAL_ENDPOINTS: endpoints,
  };
  let end!: () => void;
  const ended = new Promise<void>((resolve) => {
    end = resolve;
  });
  const worker = new Worker(
    { environment, thread: { index: 0, count: 1 } },
    {
      clock: systemClock,
      link: { send: () => undefined, listen: (listener) => listeners.push(listener) },
      exit: end,
      reportError: log,
      onSignal: () => undefined,
      getsSignals: true,
    },
  );
  const scope = { worker, op, console: { log } };
  const AsyncFunction = (async () => {}).constructor as FunctionConstructor;
  const run = new AsyncFunction(...Object.keys(scope), code) as (...values: unknown[]) => unknown;
  await run(...Object.values(scope));
  deliver({ type: "configuration", values: { GREETING: "good evening" } });
  worker.onStopping(() => undefined);
  deliver({ type: "stopping", graceMs: 10_000 });
  await ended;
  return lines;
}
