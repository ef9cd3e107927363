// Tests an agent with real processes, files and sockets against an in-memory store.

import { mkdtempSync, readdirSync, readFileSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { ignoreStalls } from "../../../test/support/ignore-stalls.ts";
import { isLong } from "../../../test/support/length.ts";
import { removeFolder } from "../../../test/support/remove-folder.ts";
import { silentLogger } from "../../base/log/logger.ts";
import { patience } from "../../base/testing/patience.ts";
import { readProcessStats } from "../../io/runtime/process-stats.ts";
import { systemClock } from "../../io/time/clock.ts";
import { keys, prefixes } from "../shared/model/keys.ts";
import { type WorkerSpecInput, workerSpecSchema } from "../shared/model/worker-spec.ts";
import { MemoryStore } from "../shared/store/testing/memory-store.ts";
import type { Agent } from "./agent.ts";
import { openAgent } from "./open-agent.ts";

ignoreStalls();

let dataFolder: string;
let store: MemoryStore;
let agent: Agent;

beforeEach(async () => {
  dataFolder = mkdtempSync(join(tmpdir(), "portal-agent-"));
  store = new MemoryStore(systemClock);
  agent = await openAgent(
    {
      name: "one",
      version: "1",
      labels: {},
      endpoints: "",
      leaseTtlMs: 60_000,
      reserveCpu: 0,
      reserveMemoryBytes: 0,
      plans: false,
      dataFolder,
      environment: process.env,
    },
    { store: store.client(), log: silentLogger },
  );
  await agent.registered;
});

afterEach(async () => {
  await agent.end("stop-workers");
  await removeFolder(dataFolder);
});

test("many jobs leak no file descriptors, sockets or directories", async () => {
  // The agent keeps the directories of 100 jobs, which five rounds exceed.
  const rounds = isLong ? 8 : 5;
  let openAtFirst = 0;
  for (let round = 0; round < rounds; round++) {
    const slots = Array.from({ length: 25 }, (_, index) => String(round * 25 + index));
    for (const slot of slots) order({ name: "job", kind: "job", run: { command: ["true"] } }, slot);
    await vi.waitFor(() => expect(store.read([prefixes.orders]).entries).toEqual([]), patience);
    if (round === 0) openAtFirst = await openDescriptors();
  }
  expect(store.read([prefixes.results]).entries).toHaveLength(rounds * 25);
  await vi.waitFor(
    async () => expect(await openDescriptors()).toBeLessThanOrEqual(openAtFirst + 3),
    patience,
  );
  await vi.waitFor(() => expect(readdirSync(join(dataFolder, "channels"))).toEqual([]), patience);
  const folders = () => readdirSync(join(dataFolder, "instances", "job"));
  await vi.waitFor(() => expect(folders()).toHaveLength(100), patience);
});

test("serves a log at most four chunks ahead of the reader, and ends it with an empty chunk", async () => {
  const shell = "i=0; while [ $i -lt 40000 ]; do echo line $i; i=$((i+1)); done";
  order({ name: "job", kind: "job", run: { shell } }, "0");
  await vi.waitFor(() => expect(store.read([prefixes.results]).entries).toHaveLength(1), patience);
  const { id } = store.grant(60_000);
  const request = {
    worker: "job",
    slot: "0",
    lines: 35_000,
    follow: false,
    lease: id.toString(16),
  };
  store.commit(
    [],
    [{ put: keys.logRequest("one", "r"), value: JSON.stringify(request), lease: id }],
  );
  const chunks = () => store.read([`${prefixes.logChunks}r/`]).entries;
  await vi.waitFor(() => expect(chunks()).toHaveLength(4), patience);
  let text = "";
  for (let isOver = false; !isOver; ) {
    const [chunk] = await vi.waitFor(() => {
      expect(chunks().length).toBeGreaterThan(0);
      return chunks();
    }, patience);
    expect(chunks().length).toBeLessThanOrEqual(4);
    text += Buffer.from(chunk?.value ?? []).toString();
    isOver = chunk?.value.length === 0;
    store.commit([], [{ delete: chunk?.key ?? "" }]);
  }
  const lines = text.trimEnd().split("\n");
  expect([lines.length, lines[0], lines.at(-1)]).toEqual([35_000, "line 5000", "line 39999"]);
});

test("accepts progress written directly to the channel socket", async () => {
  const script = `
    const socket = require("node:net").connect(process.env.PORTAL_CHANNEL);
    socket.write('nonsense\\n{"type":"progress","value":0.5,"text":"half"}\\n');
    socket.on("data", (line) => console.log(String(line)));
    setInterval(() => {}, 1000);`;
  store.commit([], [{ put: "settings/color", value: "red" }]);
  const run = { command: [process.execPath, "-e", script] };
  order({ name: "demo", run, configuration: { COLOR: "settings/color" } }, "0");
  const state = () => {
    const entry = store.read([keys.state("one", "demo", "0")]).entries[0];
    return JSON.parse(Buffer.from(entry?.value ?? Buffer.from("{}")).toString());
  };
  await vi.waitFor(
    () => expect(state()).toMatchObject({ progress: 0.5, message: "half" }),
    patience,
  );
});

test("redacts secrets from probe output and progress messages", async () => {
  store.commit([], [{ put: "secrets/login", value: "pa55word-19bc\nand-a-second-line\n" }]);
  const script = `
    const socket = require("node:net").connect(process.env.PORTAL_CHANNEL);
    socket.write(JSON.stringify({ type: "progress", text: "as " + process.env.LOGIN }) + "\\n");
    setInterval(() => {}, 1000);`;
  const secrets = { LOGIN: "secrets/login" };
  const command = ["sh", "-c", 'echo "no login with $LOGIN"; exit 1'];
  const checks = { ready: { probe: { command }, intervalMs: 100 } };
  order({ name: "checked", run: { shell: "exec sleep 600" }, secrets, checks }, "0");
  order({ name: "telling", run: { command: [process.execPath, "-e", script] }, secrets }, "0");
  const message = (worker: string) => {
    const entry = store.read([keys.state("one", worker, "0")]).entries[0];
    return JSON.parse(Buffer.from(entry?.value ?? "{}").toString()).message;
  };
  await vi.waitFor(
    () => expect(message("checked")).toMatch(/exited with 1: no login with \*\*\*$/),
    patience,
  );
  await vi.waitFor(() => expect(message("telling")).toMatch(/^as \*\*\*/), patience);
});

test("the agent's files are private to its user and contain no secrets", async () => {
  const secret = "pa55word-7f3a";
  store.commit([], [{ put: "secrets/token", value: secret }]);
  const run = { shell: 'test -n "$TOKEN" && echo there; exec sleep 600' };
  order({ name: "job", kind: "job", run, secrets: { TOKEN: "secrets/token" } }, "0");
  // Check while the job runs, because the agent has the most files then.
  const log = join(dataFolder, "instances/job/0/log");
  await vi.waitFor(() => expect(readFileSync(log, "utf8")).toBe("there\n"), patience);
  await vi.waitFor(() => expect(store.read([prefixes.states]).entries).toHaveLength(1), patience);
  const names = readdirSync(dataFolder, { recursive: true, encoding: "utf8" });
  expect(names).toEqual(
    expect.arrayContaining(["agent.json", "guard.log", "instances/job/0/run.json"]),
  );
  for (const name of [".", ...names]) {
    const path = join(dataFolder, name);
    const found = statSync(path, { throwIfNoEntry: false });
    if (found) expect([name, found.mode & 0o077]).toEqual([name, 0]);
    if (found?.isFile()) expect(readFileSync(path, "utf8")).not.toContain(secret);
  }
  const written = store.read([prefixes.all]).entries.map(({ value }) => Buffer.from(value));
  expect(Buffer.concat(written).toString()).not.toContain(secret);
});

function order(input: WorkerSpecInput, slot: string): void {
  const spec = workerSpecSchema.parse(input);
  const record = { worker: spec.name, slot, spec, generation: 1 };
  store.commit(
    [],
    [
      { put: keys.claim(spec.name, slot), value: JSON.stringify({ agent: "one" }) },
      { put: keys.order("one", spec.name, slot), value: JSON.stringify(record) },
    ],
  );
}

async function openDescriptors(): Promise<number> {
  return readProcessStats().openDescriptors ?? 0;
}
