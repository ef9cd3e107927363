// Kills the first start on an etcd data directory, and on one in storage format 1, at every step.

import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { brotliDecompressSync } from "node:zlib";
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { systemDisk } from "../../src/io/disk/disk.ts";
import { isPlaceholder } from "../../src/store/member/snapshot/db-placeholder.ts";
import { writeDatabase, writeLog } from "../../src/store/member/snapshot/testing/etcd-directory.ts";
import { recover } from "../../src/store/wal/recover.ts";
import { byLength, isLong, isShort } from "../support/length.ts";
import { killAtEveryStep } from "./kill-points.ts";
import { type Fingerprint, namesIn, serveOnce, temporaryFolder } from "./workspace.ts";

const segment = "wal/0000000000000000-0000000000000000.wal";
let root: string;
const inMember = (name: string) => join(root, "member", name);

beforeEach(() => {
  root = temporaryFolder();
  // The creation times would tell the member that its log is a copy, which a kill does not cause.
  vi.spyOn(systemDisk, "createdAt").mockResolvedValue(undefined);
});
afterEach(() => vi.restoreAllMocks());

/** Lists the directory without SSTables and database ids, which depend on the number of starts. */
function layout(): string[] {
  const names = namesIn(root).filter((name) => !/tables\/\d+\/\d+-\d+$/.test(name));
  return names.map((name) => name.replace(/tables\/\d+/, "tables/ID"));
}

async function killFirstStart(minKeys: number, checkRemains?: () => Promise<void>): Promise<void> {
  let expected: [Fingerprint, string[]];
  await killAtEveryStep({
    isShort,
    root,
    minPoints: 25,
    stride: isLong ? 1 : 5,
    async run() {
      expected = [await serveOnce(root), layout()];
      expect(expected[0].count).toBeGreaterThanOrEqual(minKeys);
    },
    async afterKill() {
      await checkRemains?.();
      expect([await serveOnce(root), layout()]).toEqual(expected);
    },
  });
}

test("the takeover of an etcd data directory", async () => {
  await writeLog(inMember(segment));
  await writeDatabase(inMember(""), 3);
  const database = readFileSync(inMember("snap/db"));
  const readLog = async () =>
    (await recover(systemDisk, inMember("wal"), { index: 3, term: undefined })).recovered;
  const { snapshot, entries } = await readLog();
  await killFirstStart(1, async () => {
    const isFinished = await isPlaceholder(systemDisk, inMember("snap/db"));
    expect(readFileSync(inMember(isFinished ? "snap/db.adopted" : "snap/db"))).toEqual(database);
    if (isFinished) return;
    // etcd can still start if the log continues its database.
    const log = await readLog();
    expect([log.snapshot, log.entries.slice(0, entries.length)]).toEqual([snapshot, entries]);
  });
});

test.each(byLength({ short: ["killed"], full: ["killed"], long: ["killed", "plain"] }))(
  "the conversion of the directory %j from storage format 1",
  async (recording) => {
    for (const name of ["db", segment]) {
      const packed = new URL(`../released/1/data/${recording}/member/${name}.br`, import.meta.url);
      mkdirSync(dirname(inMember(name)), { recursive: true });
      writeFileSync(inMember(name), brotliDecompressSync(readFileSync(packed)));
    }
    await killFirstStart(100);
  },
);
