// Tests how a real agent and planner install, use and remove releases, against an in-memory store.

import { createHash } from "node:crypto";
import { once } from "node:events";
import { chmodSync, mkdtempSync, readdirSync, readFileSync, rmSync, symlinkSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, expect, test } from "vitest";
import { ignoreStalls } from "../../../../test/support/ignore-stalls.ts";
import { silentLogger } from "../../../base/log/logger.ts";
import { tarOf, writeTree } from "../../../io/archive/testing/archives.ts";
import { systemClock } from "../../../io/time/clock.ts";
import { workerView } from "../../commands/view/worker-view.ts";
import { readClusterState } from "../../planner/state/cluster-state.ts";
import { specOf, type TestSpec } from "../../planner/testing/plan-world.ts";
import { storeArtifact } from "../../shared/artifacts/stored-artifacts.ts";
import { applyWorkers } from "../../shared/changes/apply-workers.ts";
import { type Author, deleteWorker, restartWorker } from "../../shared/changes/worker-changes.ts";
import { endpointRecordSchema } from "../../shared/model/endpoint-records.ts";
import { keys, prefixes } from "../../shared/model/keys.ts";
import { idleRun } from "../../shared/model/site.ts";
import { recordsUnder } from "../../shared/store/record.ts";
import { MemoryStore } from "../../shared/store/testing/memory-store.ts";
import type { Agent } from "../agent.ts";
import { openAgent } from "../open-agent.ts";

ignoreStalls();

let root: string;
let memory: MemoryStore;
let author: Author;
let agent: Agent;

async function startAgent(): Promise<void> {
  const options = { name: "one", version: "1", labels: {}, endpoints: "", leaseTtlMs: 300_000 };
  const resources = { reserveCpu: 0, reserveMemoryBytes: 0, environment: process.env };
  agent = await openAgent(
    {
      ...options,
      ...resources,
      frontDoor: { caddy: "sh" },
      plans: true,
      dataFolder: join(root, "agent"),
    },
    { store: memory.client(), log: silentLogger },
  );
  await agent.registered;
}

beforeEach(async () => {
  root = mkdtempSync(join(tmpdir(), "portal-releases-"));
  memory = new MemoryStore(systemClock);
  author = { store: memory.client(), by: "anna", now: Date.now, events: { write: async () => {} } };
  await startAgent();
});
afterEach(async () => {
  await agent.end("stop-workers");
  rmSync(root, { recursive: true, force: true });
});

const script = (version: string) => `#!/bin/sh\necho ${version}; touch ran && exec sleep 1000\n`;
const code = (version: string) =>
  tarOf([{ path: "app/run", content: script(version), mode: 0o755 }]);
const checksum = (archive: Buffer) => createHash("sha256").update(archive).digest("hex");
/** A view parses the whole state. */
const slowly = { interval: 100 };
const view = async () => workerView(await readClusterState(author.store), "web", Date.now());
const output = () => readFileSync(join(root, "agent/instances/web/0/log"), "utf8");
const releases = () => readdirSync(join(root, "agent/releases/web"));

async function apply(more: Partial<TestSpec>): Promise<void> {
  const ready = { probe: { command: ["test", "-f", "ran"] }, intervalMs: 100 };
  const settings = { directory: "app", update: { healthyMs: 0 }, checks: { ready } };
  const spec = specOf({ name: "web", run: { command: ["./run"] }, ...settings, ...more });
  await applyWorkers(author, [{ spec }]);
}

async function deploy(version: string, more: Partial<TestSpec> = {}): Promise<string> {
  const { sha256 } = await storeArtifact(author.store, code(version));
  await apply({ artifact: { sha256 }, ...more });
  return sha256;
}

async function settled(generation: number, state = "succeeded") {
  await expect.poll(view, slowly).toMatchObject({ ready: 1, deployment: { generation, state } });
  return view();
}

test("keeps two unused releases, adopts a running one, and removes all with the worker", async () => {
  const checksums: string[] = [];
  for (const generation of [1, 2, 3, 4]) {
    checksums.push((await deploy(`v${generation}`)).slice(0, 12));
    await settled(generation);
  }
  await expect.poll(output).toMatch(/v1\n.*v4\n/s);
  await expect
    .poll(() => releases().map((name) => name.slice(0, 12)))
    .toEqual(checksums.slice(1).sort());
  const [{ pid, release } = {}] = (await view())?.instances ?? [];
  expect(release).toBe(checksums[3]);
  await agent.end("leave-workers");
  writeTree(root, { "agent/staging/interrupted/archive": "" });
  await startAgent();
  await expect.poll(() => readdirSync(join(root, "agent/staging"))).toEqual([]);
  await expect.poll(view, slowly).toMatchObject({ instances: [{ pid, release, ready: true }] });
  await deleteWorker(author, "web");
  await expect.poll(() => readdirSync(join(root, "agent/releases"))).toEqual([]);
});

test("a static site serves a copy with the previous scripts, which is removed with the worker", async () => {
  const copies = () => readdirSync(join(root, "agent/public"));
  // Without a domain, the agent does not start Caddy.
  const site = { static: { "/": "out" } };
  for (const generation of [1, 2]) {
    const archive = tarOf([{ path: `out/${generation}.js` }, { path: `out/${generation}.html` }]);
    const { sha256 } = await storeArtifact(author.store, archive);
    await apply({ artifact: { sha256 }, run: idleRun, site, directory: "", checks: {} });
    await settled(generation);
  }
  await expect.poll(copies).toHaveLength(1);
  const { entries } = await author.store.read([prefixes.endpoints]);
  const records = recordsUnder(entries, "", endpointRecordSchema);
  expect(records.map(({ files, port }) => [files, port])).toEqual([[copies()[0], undefined]]);
  expect(readdirSync(join(root, "agent/public", ...copies()))).toEqual(["1.js", "2.html", "2.js"]);
  await deleteWorker(author, "web");
  await expect.poll(copies).toEqual([]);
});

test("a stop-first update keeps the running process if its download is unusable", async () => {
  const outside = tarOf([{ path: "../../escaped" }]);
  const bodies: Record<string, Buffer> = { "/v1": code("v1"), "/outside": outside };
  let requests = 0;
  const server = createServer(({ url = "" }, response) => {
    const body = bodies[url.replace("?secret", "")];
    response.writeHead(requests++ === 0 ? 503 : body ? 200 : 404).end(body);
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  const base = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const fromUrl = (path: string, archive: Buffer) =>
    apply({ artifact: { url: `${base}${path}?secret`, sha256: checksum(archive) } });
  try {
    await fromUrl("/v1", code("v1"));
    const pid = (await settled(1))?.instances[0]?.pid;
    let generation = 1;
    for (const [path, archive, message] of [
      ["/missing", code("v2"), "/missing: the server responded with status 404"],
      ["/v1", code("v2"), "it is damaged or was replaced"],
      ["/outside", outside, '"../../escaped" leads outside its directory'],
    ] as const) {
      await fromUrl(path, archive);
      generation += 2;
      expect(await settled(generation, "rolled-back")).toMatchObject({
        instances: [{ pid }],
        deployment: { message: expect.stringContaining(message) },
      });
    }
    expect(releases()).toHaveLength(1);
  } finally {
    server.close().closeAllConnections();
  }
});

test.each([
  ["job", { runs: [{ state: "failed", message: expect.stringContaining("is damaged") }] }],
  ["service", { deployment: { state: "failed", message: expect.stringContaining("is damaged") } }],
] as const)("a new %s fails if its stored artifact is damaged", async (kind, expected) => {
  const { sha256 } = await storeArtifact(author.store, code("v1"));
  memory.commit([], [{ put: keys.artifactChunk(sha256, 0), value: code("v2") }]);
  await apply({ kind, artifact: { sha256 } });
  await expect.poll(view, slowly).toMatchObject(expected);
});

test.runIf(process.getuid?.() === 0)("another user can run and write its release", async () => {
  chmodSync(root, 0o711);
  await deploy("v1", { user: "nobody" });
  await settled(1);
});

test("a package.json above the agent's directory does not apply to a release", async () => {
  writeTree(root, { "package.json": '{ "type": "module" }' });
  const archive = tarOf([{ path: "app/a.js", content: 'require("node:fs");' }]);
  const { sha256 } = await storeArtifact(author.store, archive);
  const run = { command: [process.execPath, "a.js"] };
  await apply({ kind: "job", artifact: { sha256 }, run, restart: { policy: "never" } });
  await expect.poll(view, slowly).toMatchObject({ runs: [{ exitCode: expect.any(Number) }] });
  expect(await view()).toMatchObject({ runs: [{ exitCode: 0 }] });
});

test("a working directory that is a symbolic link is resolved at each start", async () => {
  writeTree(root, { "v1/run": script("v1"), "v2/run": script("v2") });
  const current = join(root, "current");
  symlinkSync("v1", current);
  await apply({ directory: current, run: { command: ["sh", "run"] } });
  await settled(1);
  rmSync(current);
  symlinkSync("v2", current);
  await restartWorker(author, "web");
  await settled(2);
  await expect.poll(output).toMatch(/v1\n.*v2\n/s);
});
