// Compares the in-memory TreeDisk with the real one. Both get the same random calls, and must return
// the same results and errors, change the times of the same files, and end with the same tree.

import * as fs from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { Random } from "../../src/base/random.ts";
import { readTextFile, writeTextFile } from "../../src/io/disk/text-file.ts";
import { systemTreeDisk, type TreeDisk } from "../../src/io/disk/tree-disk.ts";
import { MemoryFileSystem } from "../../src/io/testing/memory-file-system.ts";
import { memoryTreeDisk } from "../../src/io/testing/memory-tree-disk.ts";
import { byLength } from "../support/length.ts";

type Call = (disk: TreeDisk) => unknown;

/** The in-memory disk models a root process on Linux. */
const isModelled = process.platform === "linux" && process.getuid?.() === 0;
const maxSeeds = byLength({ short: 8, full: 12, long: 25 });
const callsPerSeed = 150;

function temporaryRoot(): string {
  const root = fs.realpathSync(fs.mkdtempSync(join(tmpdir(), "portal-tree-")));
  onTestFinished(() => fs.rmSync(root, { recursive: true }));
  return root;
}

function drawCall(random: Random, root: string): [name: string, call: Call] {
  const drawName = () =>
    Array.from({ length: random.pick([1, 1, 2, 2, 3]) }, () => random.pick(["a", "b", "c"])).join(
      "/",
    );
  const [name, other] = [drawName(), drawName()];
  const [path, to] = [join(root, name), join(root, other)];
  const owner = { uid: random.between(1000, 1001), gid: 1000 };
  const text = `text ${random.below(100)}`;
  const target = random.pick([to, random.pick(["a", "b", "c"])]);
  const calls: Record<string, Call> = {
    // Node's error at a link that leads nowhere depends on its version.
    makeFolder: (disk) => disk.makeFolder(path).catch(() => "failed"),
    write: (disk) => writeTextFile(disk, path, text, { durable: true }),
    read: (disk) => readTextFile(disk, path),
    list: (disk) => disk.list(path),
    exists: (disk) => disk.exists(path),
    rename: (disk) => disk.rename(path, to),
    link: (disk) => disk.link?.(path, to),
    symlink: (disk) => disk.replaceWithLink(path, target),
    moveAndLink: (disk) => disk.replaceWithLink(path, to, to),
    remove: (disk) => disk.remove(path),
    removeTree: (disk) => disk.removeTree(path),
    statEntry: async (disk) => describe(await disk.statEntry(path)),
    readLink: (disk) => disk.readLink(path),
    isLinkTo: (disk) => disk.isLinkTo(path, to),
    realPath: (disk) => disk.realPath(path),
    readEntry: (disk) => disk.readEntry(path, 6),
    startsWith: (disk) => disk.startsWith(path, "text"),
    makePrivate: (disk) => disk.makePrivate(path),
    allowTraversal: (disk) => disk.allowTraversal(path),
    allowReading: (disk) => disk.allowReading(path, true),
    transferTree: (disk) => disk.transferTree(path, owner),
    withEntry: (disk) => disk.withEntry(root, name, (it) => writeTextFile(disk, it, text)),
    realEntry: (disk) => disk.withEntry(root, name, (it) => disk.realPath(it)),
    async copyEntry(disk) {
      const stats = await disk.statEntry(path);
      if (stats?.isFile() && !(await disk.statEntry(to)))
        await disk.copyEntry(path, stats, to, owner);
    },
  };
  const kind = random.pick([...Object.keys(calls), "makeFolder", "withEntry", "rename", "link"]);
  return [`${kind} ${name} ${other}`, calls[kind] as Call];
}

function describe(stats: fs.Stats | undefined) {
  return stats && [stats.mode.toString(8), stats.uid, stats.gid, stats.isFile() && stats.size];
}

async function outcomeOf(call: Call, disk: TreeDisk) {
  try {
    return { result: await call(disk) };
  } catch (error) {
    return { error: (error as NodeJS.ErrnoException).code ?? (error as Error).message };
  }
}

/** Describes each entry, and lists the other names of its inode. */
async function readTree(disk: TreeDisk, root: string) {
  const found: [string, fs.Stats, string | undefined][] = [];
  await disk.walkTree(root, async (name, stats, path) => {
    const text = stats.isFile() ? await disk.readEntry(path, 100) : await disk.readLink(path);
    return found.push([name, stats, text]) > 0;
  });
  const namesOf = (ino: number) => found.filter((it) => it[1].ino === ino).map(([name]) => name);
  const entries = found.map(([name, it, text]) => [
    name,
    [describe(it), text, namesOf(it.ino).sort()],
  ]);
  return Object.fromEntries(entries);
}

test.runIf(isModelled)("random calls have the same effects in memory and on disk", async () => {
  const umask = process.umask(0o022);
  onTestFinished(() => void process.umask(umask));
  const errors = new Set<string | undefined>();
  for (let seed = 1; seed <= maxSeeds; seed++) {
    const [random, root] = [new Random(seed), temporaryRoot()];
    const memory = memoryTreeDisk(new MemoryFileSystem(() => 0));
    await memory.makeFolder(root);
    for (let step = 1; step <= callsPerSeed; step++) {
      const [name, call] = drawCall(random, root);
      const real = await outcomeOf(call, systemTreeDisk);
      const where = `seed ${seed}, step ${step}: ${name}`;
      expect(await outcomeOf(call, memory), where).toEqual(real);
      if (step % 10 === 0)
        expect(await readTree(memory, root), where).toEqual(await readTree(systemTreeDisk, root));
      errors.add(real.error);
    }
  }
  const expected = ["ENOENT", "ENOTDIR", "EISDIR", "EEXIST", "ENOTEMPTY", "EINVAL", "ELOOP"];
  expect([...errors]).toEqual(expect.arrayContaining(expected));
});

// Portal tells by the change time whether an app has written to a file.
test.runIf(isModelled).each<[string, boolean, (disk: TreeDisk, file: string) => Promise<unknown>]>([
  ["a hard link to it", true, async (disk, file) => disk.link?.(file, `${file}-link`)],
  ["the removal of another name", true, (disk, file) => disk.remove(`${file}-other`)],
  ["a new owner", true, (disk, file) => disk.transferTree(dirname(file), { uid: 9, gid: 9 })],
  ["a new mode", true, (disk, file) => disk.allowReading(file)],
  ["a rename", true, (disk, file) => moveAndBack(disk, file)],
  ["a rename of its directory", false, (disk, file) => moveAndBack(disk, dirname(file))],
  ["a read", false, (disk, file) => disk.readEntry(file, 1)],
])("%s changes a file's ctime: %s", async (_, changes, act) => {
  for (const disk of [systemTreeDisk, memoryTreeDisk(new MemoryFileSystem(() => 0))]) {
    const root = temporaryRoot();
    const [file, probe] = [join(root, "folder/file"), join(root, "probe")];
    const timeOf = async (path: string) => (await disk.statEntry(path))?.ctimeMs ?? 0;
    await disk.makeFolder(dirname(file));
    await writeTextFile(disk, file, "text");
    await disk.link?.(file, `${file}-other`);
    const before = await timeOf(file);
    // The kernel's clock for files advances in steps of several milliseconds.
    while ((await timeOf(probe)) <= before) await writeTextFile(disk, probe, "");
    await act(disk, file);
    expect((await timeOf(file)) > before).toBe(changes);
  }
});

test.runIf(isModelled)(
  "a transfer takes the files of the named users, and of no others",
  async () => {
    for (const disk of [systemTreeDisk, memoryTreeDisk(new MemoryFileSystem(() => 0))]) {
      const root = temporaryRoot();
      const folderOf = (uid: number) => join(root, String(uid));
      for (const uid of [8, 9]) {
        await disk.makeFolder(folderOf(uid));
        await disk.transferTree(folderOf(uid), { uid, gid: uid });
      }
      await disk.transferTree(root, { uid: 0, gid: 0 }, [8]);
      const found = await Promise.all([8, 9].map((uid) => disk.statEntry(folderOf(uid))));
      expect(found.map((it) => it?.uid)).toEqual([0, 9]);
    }
  },
);

async function moveAndBack(disk: TreeDisk, path: string): Promise<void> {
  await disk.rename(path, `${path}-moved`);
  await disk.rename(`${path}-moved`, path);
}
