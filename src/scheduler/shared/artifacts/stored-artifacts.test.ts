import { createHash, randomBytes } from "node:crypto";
import { Readable } from "node:stream";
import { buffer } from "node:stream/consumers";
import { afterEach, beforeEach, expect, test } from "vitest";
import { silentLogger } from "../../../base/log/logger.ts";
import { tarOf } from "../../../io/archive/testing/archives.ts";
import { ManualClock } from "../../../io/testing/manual-clock.ts";
import { rollBackWorker } from "../../commands/workers/roll-back.ts";
import { specOf } from "../../planner/testing/plan-world.ts";
import { applyWorkers } from "../changes/apply-workers.ts";
import { type Author, deleteWorker } from "../changes/worker-changes.ts";
import { artifactChunkBytes, artifactLimits } from "../model/artifact.ts";
import { keys, prefixes } from "../model/keys.ts";
import type { Store } from "../store/store.ts";
import { MemoryStore } from "../store/testing/memory-store.ts";
import { ArtifactPruner, pruneArtifacts } from "./artifact-pruner.ts";
import { readChunkSizes, splitArchive } from "./shared-chunks.ts";
import { readArtifact, storeArtifact, storeSplitArchive } from "./stored-artifacts.ts";

const large = tarOf([{ path: "a", content: randomBytes(2 * artifactChunkBytes) }]);

let clock: ManualClock;
let memory: MemoryStore;
let store: Store;
let author: Author;
let pruner: ArtifactPruner;
/** Runs before each commit. */
let beforeCommit: () => unknown;

beforeEach(() => {
  clock = new ManualClock();
  memory = new MemoryStore(clock);
  beforeCommit = () => {};
  const client: Pick<Store, "read" | "readKeys" | "commit"> = {
    read: async (wanted) => memory.read(wanted),
    readKeys: async (wanted) => memory.read(wanted),
    async commit(conditions, changes) {
      await beforeCommit();
      return memory.commit(conditions, changes);
    },
  };
  store = client as Store;
  author = { store, by: "anna", now: () => 0, events: { write: async () => {} } };
  pruner = new ArtifactPruner({ store, clock, log: silentLogger });
});
afterEach(() => pruner.close());

const under = (prefix: string) =>
  memory.read([prefix]).entries.map(({ key }) => key.slice(prefix.length));
const upload = async (content: string) =>
  (await storeArtifact(store, tarOf([{ path: "a", content }]))).sha256;
const use = (sha256: string) =>
  applyWorkers(author, [{ spec: specOf({ name: "web", artifact: { sha256 } }) }]);

async function passMinutes(minutes: number): Promise<void> {
  for (let passed = 0; passed < minutes; passed += 5) await clock.pass(300_000);
}

async function interruptUpload(): Promise<string> {
  beforeCommit = () => {
    if (under(prefixes.artifactChunks).length === 1) throw new Error("interrupted");
  };
  await expect(storeArtifact(store, large)).rejects.toThrow("interrupted");
  beforeCommit = () => {};
  return under(prefixes.artifacts)[0] as string;
}

test("a second upload completes an interrupted one, and a third repairs a damaged chunk", async () => {
  const sha256 = await interruptUpload();
  await expect(use(sha256)).rejects.toThrow("the store has no artifact");
  expect(await storeArtifact(store, large)).toEqual({ sha256, bytes: large.length, isNew: true });
  memory.commit([], [{ put: keys.artifactChunk(sha256, 1), value: "damaged" }]);
  const [intact] = memory.read([keys.artifactChunk(sha256, 0)]).entries;
  expect(await storeArtifact(store, large)).toMatchObject({ isNew: false });
  expect(large.equals(await buffer(readArtifact(store, sha256)))).toBe(true);
  expect(memory.read([keys.artifactChunk(sha256, 0)]).entries[0]).toBe(intact);
});

test("writes nothing for an invalid archive, or if the store is nearly full", async () => {
  await expect(storeArtifact(store, tarOf([{ path: "../a" }]))).rejects.toThrow("leads outside");
  store.readSpace = async () => ({ usedBytes: 7 * 2 ** 20, quotaBytes: 10 * 2 ** 20 });
  await expect(storeArtifact(store, large)).rejects.toThrow("already uses 7.0 MiB of its quota");
  expect(under("")).toEqual([]);
});

test("deletes unused artifacts and interrupted uploads, but none that the history names", async () => {
  await interruptUpload();
  const [first, second] = [await upload("1"), await upload("2")];
  await upload("unused");
  await use(first);
  await use(second);
  await passMinutes(15);
  expect(under(prefixes.artifacts)).toHaveLength(4);
  await passMinutes(10);
  expect(under(prefixes.artifacts)).toEqual([first, second].sort());
  expect((await rollBackWorker(author, "web")).record.spec.artifact).toEqual({ sha256: first });
  await deleteWorker(author, "web");
  await passMinutes(25);
  expect(under("scheduler-artifacts/")).toEqual([]);
});

test("keeps an artifact that a deploy names just before its deletion commits", async () => {
  const sha256 = await upload("1");
  beforeCommit = () => {
    beforeCommit = () => {};
    return use(sha256);
  };
  await passMinutes(60);
  expect(under(prefixes.workers)).toEqual(["web"]);
  expect(under(prefixes.artifactChunks)).toHaveLength(1);
});

test("refuses a deploy whose artifact is deleted just before it commits", async () => {
  const sha256 = await upload("1");
  beforeCommit = () => memory.commit([], [{ delete: keys.artifact(sha256) }]);
  await expect(use(sha256)).rejects.toThrow("the store has no artifact");
});

const noise = createHash("shake256", { outputLength: 1_500_000 }).digest();
const version = (text: string) =>
  tarOf([
    { path: "a", content: text },
    { path: "b", content: noise },
  ]);
const share = async (tar: Buffer) =>
  (
    await storeSplitArchive(
      store,
      await splitArchive(Readable.from([tar]), await readChunkSizes(store)),
    )
  ).sha256;
const holds = async (sha256: string, tar: Buffer) =>
  tar.equals(await buffer(readArtifact(store, sha256)));
const pruneNow = () => pruneArtifacts(store, { mayDelete: () => true });

/** Runs `action` once, after `count` more commits. */
function afterCommits(count: number, action: () => unknown): void {
  let seen = 0;
  beforeCommit = () => seen++ === count && action();
}

test("an insertion stores one new chunk, and chunks are deleted with their last artifact", async () => {
  await share(version("1"));
  const { revision, entries } = memory.read([prefixes.chunkIndex]);
  const tar = version("2".repeat(600));
  const sha256 = await share(tar);
  const index = memory.read([prefixes.chunkIndex]).entries;
  expect(index.filter(({ modRevision }) => modRevision > revision)).toHaveLength(1);
  await use(sha256);
  await passMinutes(40);
  expect(under(prefixes.chunkIndex)).toHaveLength(entries.length);
  expect(await holds(sha256, tar)).toBe(true);
  await deleteWorker(author, "web");
  await passMinutes(25);
  expect(under("scheduler-artifacts/")).toEqual(["fence"]);
});

test("an upload sends the chunks that were pruned after it had packed the code", async () => {
  const tar = version("1");
  const whole = await splitArchive(Readable.from([tar]));
  await share(tar);
  const split = await splitArchive(Readable.from([tar]), await readChunkSizes(store));
  await pruneNow();
  expect(under(prefixes.chunkIndex)).toEqual([]);
  expect(split.bytes).toBe(whole.bytes);
  expect(await holds((await storeSplitArchive(store, split)).sha256, tar)).toBe(true);
});

test.each([0, 1])(
  "keeps chunks that an upload reuses after %i commits of the pruner",
  async (count) => {
    await share(version("1"));
    let sha256 = "";
    afterCommits(count, async () => {
      sha256 = await share(version("2"));
    });
    await pruneNow();
    expect(await holds(sha256, version("2"))).toBe(true);
  },
);

test.each([1, 2, 4])(
  "an upload recovers from an interruption or pruning after %i commits",
  async (count) => {
    afterCommits(count, () => Promise.reject(new Error("interrupted")));
    await expect(share(version("1"))).rejects.toThrow("interrupted");
    expect(await holds(await share(version("1")), version("1"))).toBe(true);
    await pruneNow();
    afterCommits(count, pruneNow);
    expect(await holds(await share(version("1")), version("1"))).toBe(true);
  },
);

test("a repeated upload repairs a shared chunk, and the same tar as a file changes nothing", async () => {
  const tar = version("1");
  const sha256 = await share(tar);
  memory.commit([], [{ put: keys.sharedChunk(under(prefixes.chunkIndex)[0] ?? ""), value: "x" }]);
  await expect(holds(sha256, tar)).rejects.toThrow("again to repair it");
  await share(tar);
  expect(await storeArtifact(store, tar)).toMatchObject({ sha256, isNew: false });
  expect(await holds(sha256, tar)).toBe(true);
});

test("only the chunks that earlier generations add count towards a history's limit", async () => {
  for (const text of "1234") await use(await share(version(text)));
  const value = String(artifactLimits.maxHistoryBytes / 2);
  memory.commit(
    [],
    under(prefixes.chunkIndex).map((id) => ({ put: keys.chunkIndex(id), value })),
  );
  await pruneNow();
  expect(under(`${prefixes.revisions}web/`).map(Number)).toEqual([2, 3, 4]);
});

test("drops the oldest generations of a large history, except the last good one", async () => {
  const record = JSON.stringify({ bytes: artifactLimits.maxStoredBytes, isComplete: true });
  for (let generation = 1; generation <= 7; generation++) {
    const sha256 = String(generation).repeat(64);
    memory.commit([], [{ put: keys.artifact(sha256), value: record }]);
    await use(sha256);
  }
  const deployment = {
    generation: 7,
    state: "failed",
    startedAt: 0,
    progressAt: 0,
    goodGeneration: 2,
  };
  memory.commit([], [{ put: keys.deployment("web"), value: JSON.stringify(deployment) }]);
  await passMinutes(30);
  expect(under(`${prefixes.revisions}web/`).map(Number)).toEqual([2, 4, 5, 6, 7]);
  expect(under(prefixes.artifacts).map((sha256) => Number(sha256[0]))).toEqual([2, 4, 5, 6, 7]);
});
