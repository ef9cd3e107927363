// Tests who can reach the sockets of a real agent's instances. The test connects only to the sockets
// of the agent that it has started.

import { spawnSync } from "node:child_process";
import { chmodSync, existsSync, mkdtempSync, readFileSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { expect, onTestFinished, test, vi } from "vitest";
import { ignoreStalls } from "../../../../test/support/ignore-stalls.ts";
import { removeFolder } from "../../../../test/support/remove-folder.ts";
import { silentLogger } from "../../../base/log/logger.ts";
import { patience } from "../../../base/testing/patience.ts";
import { findUser } from "../../../io/process/run-as.ts";
import { systemClock } from "../../../io/time/clock.ts";
import { keys } from "../../shared/model/keys.ts";
import { workerSpecSchema } from "../../shared/model/worker-spec.ts";
import { putJson } from "../../shared/store/store.ts";
import { MemoryStore } from "../../shared/store/testing/memory-store.ts";
import type { Agent } from "../agent.ts";
import { type OpenAgentOptions, openAgent } from "../open-agent.ts";

vi.mock("../../../io/process/run-as.ts", { spy: true });
ignoreStalls();

const isRoot = process.getuid?.() === 0;
const stranger = 54_321;

/** Runs one instance, which prints the path of its socket. */
async function startInstance(options: Partial<OpenAgentOptions>, user?: string, subfolder = "") {
  const folder = mkdtempSync(join(tmpdir(), "portal-sockets-"));
  chmodSync(folder, 0o711);
  const dataFolder = join(folder, subfolder);
  const store = new MemoryStore(systemClock);
  let agent: Agent | undefined;
  const start = async () => {
    const common = { name: "one", version: "1", labels: {}, endpoints: "", leaseTtlMs: 60_000 };
    const machine = { reserveCpu: 0, reserveMemoryBytes: 0, environment: process.env, dataFolder };
    const all = { ...common, ...machine, plans: false, ...options };
    // The previous agent releases the directory's lock shortly after it has ended.
    const open = () => openAgent(all, { store: store.client(), log: silentLogger });
    agent = await vi.waitFor(open, patience);
    await agent.registered;
  };
  onTestFinished(async () => {
    await agent?.end("stop-workers");
    await removeFolder(folder);
  });
  await start();
  const run = { shell: 'echo "$PORTAL_CHANNEL"; exec sleep 600' };
  const spec = workerSpecSchema.parse({ name: "demo", run, user, directory: "/" });
  const order = { worker: "demo", slot: "0", spec, generation: 1 };
  store.commit(
    [],
    [
      putJson(keys.claim("demo", "0"), { agent: "one" }),
      putJson(keys.order("one", "demo", "0"), order),
    ],
  );
  const log = () => readFileSync(join(dataFolder, "instances/demo/0/log"), "utf8");
  const path = await vi.waitFor(() => {
    expect(log()).toMatch(/^\/.*\n/m);
    return /^\/.*/m.exec(log())?.[0] as string;
  }, patience);
  return { path, log, start, leave: () => agent?.end("leave-workers") };
}

function connectAs(uid: number | undefined, path: string): string {
  const script = `process.setgroups([]); process.setgid(${stranger}); process.setuid(${uid});
    net.connect(process.argv[1], () => { console.log("connected"); process.exit(); })
      .on("error", ({ code }) => console.log(code));`;
  return String(spawnSync(process.execPath, ["-e", script, path]).stdout).trim();
}

test.runIf(isRoot).each([
  ["--workers-as", { workersAs: "nobody" }, undefined],
  ["the setting `user`", {}, "nobody"],
])("with %s, only that user can connect, also after an adoption", async (_, options, user) => {
  const { path, log, start, leave } = await startInstance(options, user);
  const { uid } = await findUser("nobody");
  const results = () => [connectAs(uid, path), connectAs(stranger, path)];
  expect(results()).toEqual(["connected", "EACCES"]);
  await leave();
  await start();
  await vi.waitFor(() => expect(results()).toEqual(["connected", "EACCES"]), patience);
  expect(log()).toBe(`${path}\n`);
});

test.runIf(isRoot)("a socket goes to a user who is created after it was opened", async () => {
  vi.mocked(findUser).mockRejectedValueOnce(new Error("there is no user nobody"));
  const { path } = await startInstance({}, "nobody");
  const { uid } = await findUser("nobody");
  await vi.waitFor(() => expect(statSync(path)).toMatchObject({ uid, mode: 0o140600 }), patience);
});

test("a worker that names the agent's own user has a private socket", async () => {
  const { path } = await startInstance({}, String(process.getuid?.()));
  expect(statSync(path)).toMatchObject({ uid: process.getuid?.(), mode: 0o140600 });
});

test("the sockets' directory in /tmp is not given up while a worker may reconnect", async () => {
  const { path, start, leave } = await startInstance({}, undefined, "deep".repeat(25));
  const folder = dirname(path);
  expect(dirname(folder)).toBe("/tmp");
  // Only the very same directory has this mode, because a new one gets 0700.
  chmodSync(folder, 0o710);
  await leave();
  await start();
  expect(statSync(folder).mode & 0o777).toBe(0o710);
  await vi.waitFor(() => expect(existsSync(path)).toBe(true), patience);
});
