// Tests the rebuild of a database from members that have flushed and compacted at different times.
import { expect, test } from "vitest";
import { byLength } from "../../../../../test/support/length.ts";
import { Random } from "../../../../base/random.ts";
import { Status } from "../../../../base/status.ts";
import { ManualClock, settle } from "../../../../io/testing/manual-clock.ts";
import { MemoryDisk } from "../../../../io/testing/memory-disk.ts";
import { TimeSlicer } from "../../../../io/time/time-slicer.ts";
import type { HistorySpan } from "../../../mvcc/import-export/history-pages.ts";
import { Store } from "../../../mvcc/store.ts";
import { readMetadata } from "../../../mvcc/tables/meta-table.ts";
import type { TableName } from "../../../storage/backend.ts";
import { readable } from "../../../storage/guarded-reads.ts";
import { LsmDatabaseFiles } from "../../../storage/lsm/lsm-database-files.ts";
import { MemoryBackend } from "../../../storage/memory-backend.ts";
import { tinyTuning } from "../../../storage/testing/tiny-tuning.ts";
import { offerHistory, receiveHistory } from "../../state-transfer/history-exchange.ts";
import { blocksOf, zeroBlock } from "../../testing/damage-world.ts";
import { DatabaseRebuild } from "./database-rebuild.ts";

const clock = new ManualClock();
const { signal } = new AbortController();

/** A list of changes, in which a missing value is a delete, or the revision of a compaction. */
type Command = readonly { readonly key: string; readonly value?: string }[] | number;

function drawCommands(random: Random): Command[] {
  const keys = Array.from({ length: 30 }, (_, at) => `${"long".repeat(at < 3 ? 300 : 0)}key${at}`);
  const change = (key: string) =>
    random.chance(0.3) ? { key } : { key, value: `${random.uint32()}`.repeat(random.below(120)) };
  const commands: Command[] = [];
  for (let revision = 2; revision < 150; revision++) {
    const chosen = random.shuffle([...keys]).slice(0, random.pick([0, 1, 1, 4]));
    commands.push([...chosen.map(change), { key: `own${revision % 40}`, value: "v" }]);
    if (revision % 50 === 40) commands.push(revision - random.below(10));
  }
  return commands;
}

/** `share` is the chance that the store does another step of its last compaction. */
async function createMember(
  random: Random,
  commands: readonly Command[],
  share: number,
  tuning = tinyTuning,
) {
  const disk = new MemoryDisk(1);
  await disk.makeFolder("/data");
  const files = new LsmDatabaseFiles(tuning, { disk, clock });
  const backend = await files.open("/data/db");
  const store = Store.open({ compactionBatchLimit: 1, stepKeys: 1 }, { backend });
  const compact = async (chance: number) => {
    while (random.chance(chance) && store.compactionStep()) await settle();
  };
  for (const [at, command] of commands.entries()) {
    if (typeof command === "number") {
      await compact(1);
      store.compact(command);
    } else {
      const txn = store.begin();
      for (const { key, value } of command) {
        if (value === undefined) txn.deleteKey(key);
        else txn.put(Buffer.from(key), Buffer.from(value), 0n, false);
      }
      txn.end();
    }
    const isDue = typeof command === "number" || at === commands.length - 1 || random.chance(0.1);
    if (isDue) await store.flush(at + 1);
  }
  await compact(share);
  await backend.close();
  const reopened = await files.open("/data/db");
  const damage = (table: TableName, choose = () => random.float()) => {
    const blocks = blocksOf(reopened, disk, [table]);
    const block = blocks[Math.floor(choose() * blocks.length)];
    if (block) zeroBlock(disk, block);
  };
  return { backend: reopened, damage };
}

type Member = Awaited<ReturnType<typeof createMember>>;

async function rebuild({ backend }: Member, peers: readonly Member[], mayOmit = false) {
  const tables = readable(backend.snapshot(), signal);
  const state = { tables, metadata: readMetadata(tables), plainRows: () => [] };
  const fetchPage = (span: HistorySpan) =>
    Promise.any(
      peers.map(async (peer) =>
        receiveHistory(await offerHistory(peer.backend.snapshot(), span, { clock, signal }), span),
      ),
    );
  const work = new DatabaseRebuild({ state, slicer: new TimeSlicer(clock), fetchPage, mayOmit });
  const result = new MemoryBackend();
  await work.prepare();
  await work.build(result, () => {});
  return { store: Store.open({}, { backend: result }), fetchedPages: work.fetchedPages };
}

/** Returns everything that a client can read, and the history that remains after the compaction. */
async function contentsOf(store: Store) {
  while (store.compactionStep()) await settle();
  const all = { key: Buffer.of(0), rangeEnd: Buffer.of(0) };
  const revisions = [store.compactRevision, store.compactRevision + 3, 0];
  const ranges = revisions.map((revision) => store.range({ ...all, revision }));
  return { ranges: JSON.stringify(ranges), hash: store.hashKv(0), stored: store.hash() };
}

test.each(Array.from({ length: byLength({ short: 4, full: 8, long: 24 }) }, (_, seed) => seed))(
  "rebuilds the exact state at any stage of a compaction (seed %i)",
  async (seed) => {
    const random = new Random(seed);
    const commands = drawCommands(random);
    const create = (list = commands) => createMember(random, list, random.pick([0, 0.95, 0.99, 1]));
    const [own, sound, damaged] = [await create(), await create(), await create()];
    const lagging = await create(commands.slice(0, random.between(60, 140)));
    const expected = await contentsOf(Store.open({}, await create()));
    for (let count = 0; count < 4; count++)
      for (const member of [own, damaged]) member.damage("history");
    const tables = ["current", "versions", "counts"] as const;
    if (seed % 2 === 0) for (const member of [own, damaged]) member.damage(random.pick(tables));
    const peers = seed % 2 === 0 ? [damaged, sound] : [lagging, damaged, sound];
    expect(await contentsOf((await rebuild(own, peers)).store)).toEqual(expected);
  },
);

test("without a peer, omits only the unreadable changes that the compaction removes", async () => {
  const outcomes = { exact: 0, refused: 0 };
  for (let seed = 0; seed < byLength({ short: 6, full: 10, long: 20 }); seed++) {
    const random = new Random(seed);
    const commands = drawCommands(random).slice(0, random.between(100, 150));
    const own = await createMember(random, commands, random.pick([0, 0, 0.95, 0.99]));
    const expected = await contentsOf(Store.open({}, await createMember(random, commands, 1)));
    own.damage("history", () => 0.8 * random.float());
    const rebuilt = await rebuild(own, [], true).catch((error: unknown) => {
      // The comparison with the old database is only a second line of defence.
      expect(error, `seed ${seed}`).toBeInstanceOf(AggregateError);
      outcomes.refused++;
    });
    if (!rebuilt) continue;
    expect(await contentsOf(rebuilt.store), `seed ${seed}`).toEqual(expected);
    if (rebuilt.fetchedPages > 0) outcomes.exact++;
  }
  expect(Math.min(outcomes.exact, outcomes.refused)).toBeGreaterThan(0);
});

test("does not omit a replaced value that a read at the compact revision needs", async () => {
  const put = (key: string, value = "v".repeat(2000)) => [{ key, value }];
  const commands = [put("a"), put("b"), put("c"), put("d"), 5, put("a", "new")];
  const own = await createMember(new Random(1), commands, 0);
  own.damage("history", () => 0);
  await expect(rebuild(own, [], true)).rejects.toBeInstanceOf(AggregateError);
});

test("needs no peer for damage outside the history, even during a compaction", async () => {
  const random = new Random(1);
  const commands = drawCommands(random);
  const own = await createMember(random, commands, 0.95);
  for (const table of ["current", "versions", "counts"] as const) own.damage(table, () => 0);
  const expected = await contentsOf(Store.open({}, await createMember(random, commands, 1)));
  expect(await contentsOf((await rebuild(own, [])).store)).toEqual(expected);
});

test("two members complete each other, also where one has lost the first block of a run", async () => {
  const random = new Random(2);
  const commands = drawCommands(random).filter((command) => typeof command !== "number");
  const [own, peer] = [
    await createMember(random, commands, 1),
    await createMember(random, commands, 1),
  ];
  const expected = await contentsOf(Store.open({}, await createMember(random, commands, 1)));
  own.damage("history", () => 0);
  for (let at = 0.6; at < 1; at += 0.01) peer.damage("history", () => at);
  for (const [one, other] of [
    [own, peer],
    [peer, own],
  ] as const) {
    const { store, fetchedPages } = await rebuild(one, [other]);
    expect(fetchedPages).toBeGreaterThan(0);
    expect(await contentsOf(store)).toEqual(expected);
  }
});

test("two members complete each other where only deleted chunks lie between their damage", async () => {
  // Each put fills a chunk, and the compaction deletes those of revisions 3 to 11.
  const keys = ["first", ...Array<string>(10).fill("replaced"), ..."abcdefghijklmnopqrstuvwxyz"];
  const commands = [...keys.map((key) => [{ key, value: "v".repeat(3000) }]), keys.length];
  const unmerged = { ...tinyTuning, l0CompactionCommits: 1000, smallBytes: 1024 * 1024 };
  const create = (share: number) => createMember(new Random(1), commands, share, unmerged);
  const [own, peer] = [await create(1), await create(0)];
  own.damage("history", () => 0);
  peer.damage("history", () => 0.2);
  const expected = await contentsOf(Store.open({}, await create(1)));
  expect(await contentsOf((await rebuild(own, [peer])).store)).toEqual(expected);
  expect(await contentsOf((await rebuild(peer, [own])).store)).toEqual(expected);
});

test("takes nothing from a peer that has compacted further", async () => {
  const random = new Random(3);
  const commands = drawCommands(random);
  const own = await createMember(random, commands, 1);
  own.damage("history", () => 0);
  const peer = await createMember(random, [...commands, 149], 0);
  await expect(rebuild(own, [peer])).rejects.toMatchObject({
    errors: [{ message: "it has compacted further" }],
  });
});

test.each([
  ["the digest", { key: "first", value: "other" }, true],
  ["the list of keys", { key: "other", value: "value" }, false],
])("rejects a peer's history that contradicts %s", async (evidence, change, isCompacted) => {
  const random = new Random(4);
  const rest = drawCommands(random).filter((one) => isCompacted || typeof one !== "number");
  const own = await createMember(random, [[{ key: "first", value: "value" }], ...rest], 1);
  const peer = await createMember(random, [[change], ...rest], 1);
  own.damage("history", () => 0);
  await expect(rebuild(own, [peer])).rejects.toThrow(evidence);
});

test("rejects a reply that was changed, cut off or oversized", async () => {
  const random = new Random(5);
  const { backend } = await createMember(random, drawCommands(random).slice(0, 20), 1);
  const span = { main: 1, sub: 0, revision: 20, compactRevision: -1 };
  const changes: ((reply: Buffer) => Buffer)[] = [
    (reply) => reply.fill(7, 30, 31),
    (reply) => reply.subarray(1),
    (reply) => Buffer.concat([reply, reply]),
  ];
  for (const change of changes) {
    const offer = await offerHistory(backend.snapshot(), span, { clock, signal });
    const chunks = (async function* () {
      for await (const chunk of offer.chunks) yield change(Buffer.from(chunk));
    })();
    await expect(receiveHistory({ ...offer, chunks }, span)).rejects.toMatchObject({
      code: Status.UNAVAILABLE,
    });
  }
});
