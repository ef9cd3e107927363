// Restores incremental backups whose blocks are damaged but have valid checksums. Each must be
// rejected with a clear error, or yield a database that opens.

import { createHash } from "node:crypto";
import { expect, test } from "vitest";
import type { Random } from "../../src/base/random.ts";
import { MemoryDisk } from "../../src/io/testing/memory-disk.ts";
import { systemClock as clock } from "../../src/io/time/clock.ts";
import { BackupError } from "../../src/operations/backup/backup-errors.ts";
import { type Chain, chainsOf, restorePoints } from "../../src/operations/backup/chain.ts";
import {
  BlockKind,
  encodeBlock,
  encodeRowKey,
  incrementMagic,
} from "../../src/operations/backup/increment-format.ts";
import { readIncrement } from "../../src/operations/backup/increment-reader.ts";
import { mergeBackups } from "../../src/operations/backup/merge-backups.ts";
import { confStateOf } from "../../src/store/member/membership/conf-state.ts";
import { buildDatabase } from "../../src/store/member/snapshot/build-database.ts";
import { appendHash } from "../../src/store/member/snapshot/file-hash.ts";
import { writeDatabaseFile } from "../../src/store/member/snapshot/write-database-file.ts";
import { Store } from "../../src/store/mvcc/store.ts";
import { MemoryBackend } from "../../src/store/storage/memory-backend.ts";
import { KeyValue } from "../../src/wire/generated/kv.ts";
import { scaled } from "../support/length.ts";
import { damageBytes, damageJson, forSeeds } from "./damage.ts";
import { fuzzTimeoutMs } from "./runs.ts";

const time = "2026-01-02T03:04:05.000Z";
const sha256 = "ab".repeat(32);
const full = {
  path: "/full.db",
  revision: 1,
  compactRevision: 0,
  authRevision: 1,
  memberIds: [],
  sha256,
  time,
  sizeBytes: 1,
};

function row(main: number, sub: number, fields: Partial<KeyValue>): Buffer {
  const isTombstone = fields.version === undefined;
  const key = encodeRowKey({ main, sub, isTombstone });
  const revisions = isTombstone ? {} : { createRevision: 2, modRevision: main };
  const value = KeyValue.encode(KeyValue.fromPartial({ ...revisions, ...fields })).finish();
  const head = Buffer.concat([Buffer.of(key.length), key, Buffer.alloc(4)]);
  head.writeUInt32LE(value.length, 1 + key.length);
  return Buffer.concat([head, value]);
}

const [a, b] = [Buffer.from("a"), Buffer.from("b")];
const blocks: readonly { kind: number; content: unknown }[] = [
  {
    kind: BlockKind.header,
    content: {
      format: 1,
      clusterId: "cafe",
      since: 1,
      previous: { kind: "full", file: "full.db", sha256, time },
    },
  },
  { kind: BlockKind.rows, content: row(2, 0, { key: a, value: b, version: 1, lease: -5n }) },
  { kind: BlockKind.rows, content: row(2, 1, { key: b, version: 1 }) },
  {
    kind: BlockKind.rows,
    content: Buffer.concat([row(3, 0, { key: a, version: 2, lease: -5n }), row(4, 0, { key: b })]),
  },
  {
    kind: BlockKind.leases,
    content: [
      { id: "7b", ttlSeconds: 60 },
      { id: "-5", ttlSeconds: 9 },
    ],
  },
  { kind: BlockKind.end, content: { revision: 4, changes: 4, time, authRevision: 1 } },
];

function damageBlocks(random: Random): typeof blocks {
  const victim = random.pick(blocks);
  const { kind, content } = victim;
  const damaged = Buffer.isBuffer(content)
    ? damageBytes(random, content)
    : damageJson(random, content);
  const replacements = random.chance(0.85)
    ? [{ kind, content: damaged }]
    : random.pick([[], [victim, victim], [{ kind: random.below(6), content }]]);
  return blocks.flatMap((block) => (block === victim ? replacements : [block]));
}

async function restore(from: typeof blocks): Promise<MemoryBackend> {
  const disk = new MemoryDisk(1);
  await writeDatabaseFile({
    snapshot: new MemoryBackend().snapshot(),
    disk,
    path: full.path,
    clock,
  });
  await appendHash(disk, full.path);
  const encoded = from.map(({ kind, content }) =>
    encodeBlock(kind, Buffer.isBuffer(content) ? content : Buffer.from(JSON.stringify(content))),
  );
  const body = Buffer.concat([incrementMagic, ...encoded]);
  await (await disk.open("/a.inc", "create-exclusive")).close();
  disk.replace("/a.inc", Buffer.concat([body, createHash("sha256").update(body).digest()]));
  const increment = await readIncrement(disk, "/a.inc");
  expect(increment.header.previous?.file ?? "").toMatch(/^[^/\p{Cc}]*$/u);
  const chain = chainsOf({ fulls: [full], increments: [increment], damaged: [] })[0] as Chain;
  for (const point of restorePoints(chain)) expect(Date.parse(point.time)).not.toBeNaN();
  await mergeBackups(disk, { chain, revision: increment.end.revision, path: "/merged.db" });
  const backend = new MemoryBackend();
  const edit = {
    members: [],
    point: { index: 1, term: 1, confState: confStateOf([]) },
    bumpRevision: 0,
  };
  await buildDatabase({ disk, path: "/merged.db", backend, clock, edit });
  Store.open({}, { backend }).range({ key: Buffer.of(0), rangeEnd: Buffer.of(0) });
  return backend;
}

test("restores the intact increment, including a lease with a negative id", async () => {
  const backend = await restore(blocks);
  expect(Store.open({}, { backend }).range({ key: a })).toMatchObject({ count: 1, revision: 4 });
  expect(backend.get("lease", Buffer.from("fffffffffffffffb", "hex"))).toBeDefined();
});

test(
  "a damaged block",
  () =>
    forSeeds(scaled(200), async (random) => {
      await restore(damageBlocks(random)).catch((error: unknown) => {
        if (!(error instanceof BackupError)) throw error;
        expect(error.message).toMatch(/^\/a\.inc is damaged at byte \d+: [ -~]{1,200}$/);
      });
    }),
  fuzzTimeoutMs,
);
