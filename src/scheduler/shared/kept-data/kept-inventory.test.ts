// Tests the contract of kept data and its moves on every layout, on a file system in memory.

import { dirname } from "node:path/posix";
import { beforeEach, describe, expect, test, vi } from "vitest";
import { sweepStride } from "../../../../test/support/length.ts";
import { silentLogger } from "../../../base/log/logger.ts";
import type { TreeDisk } from "../../../io/disk/tree-disk.ts";
import { type Inode, MemoryFileSystem } from "../../../io/testing/memory-file-system.ts";
import { memoryTreeDisk } from "../../../io/testing/memory-tree-disk.ts";
import { systemClock } from "../../../io/time/clock.ts";
import { KeptDirectories } from "../../agent/kept-data/kept-directories.ts";
import { type DataRecord, dataRecordSchema, newPathEventKind } from "../model/kept-data.ts";
import { keys } from "../model/keys.ts";
import { recordOf } from "../store/record.ts";
import { putJson, type Store } from "../store/store.ts";
import { MemoryStore } from "../store/testing/memory-store.ts";
import { inspectKeptData } from "./kept-inventory.ts";
import { pruneRescued } from "./rescue-folders.ts";

const keep = ["db.sqlite3", "uploads"];
const [one, two] = ["/agent/releases/shop/one", "/agent/releases/shop/two"];
const folder = "/agent/kept/shop";
const database = (rows: string) => `SQLite format 3\0${rows}`;

let files: MemoryFileSystem;
let disk: TreeDisk;
let store: Store;
let kept: KeptDirectories;
let events: string[];
let beforeSystemCall: () => void;

beforeEach(reset);

async function reset(): Promise<void> {
  files = new MemoryFileSystem(() => 1_000);
  beforeSystemCall = () => {};
  disk = memoryTreeDisk(files, { wait: () => void beforeSystemCall(), beforeChange() {} });
  store = new MemoryStore(systemClock).client();
  events = [];
  const write = async (all: readonly { kind: string; message: string }[]) =>
    void events.push(...all.filter((it) => it.kind !== newPathEventKind).map((it) => it.message));
  kept = new KeptDirectories(
    { dataFolder: "/agent", agent: "a", identity: "1" },
    { disk, store, clock: systemClock, log: silentLogger, events: { write }, admitOnly: vi.fn() },
  );
  for (const path of [one, two, "/mnt"]) files.makeDirectories(path, 0o700);
  await setRecord({});
}

function write(path: string, text: string): void {
  const real = files.find(path, false)?.kind === "link" ? files.get(path, false).text : path;
  files.makeDirectories(dirname(real), 0o700);
  files.write(files.find(real) ?? files.create(real, "file", 0o600), text);
}
const read = (path: string) => files.find(path)?.text;
const texts = (root: Inode | string) =>
  (typeof root === "string" ? files.walk(root) : files.walk("/", root)).map(([, it]) => it.text);

async function setRecord(more: Partial<DataRecord>): Promise<void> {
  await store.commit([], [putJson(keys.data("shop"), { agent: "a", identity: "1", ...more })]);
  await kept.contracts.refresh("shop");
}

async function record(): Promise<DataRecord | undefined> {
  const [entry] = (await store.readKeys([keys.data("shop")])).entries;
  return entry && recordOf(dataRecordSchema, entry);
}

async function change<Result>(work: (trash: string) => Promise<Result>): Promise<Result> {
  await disk.makeFolder("/agent/trash");
  return work("/agent/trash").finally(() => disk.removeTree("/agent/trash"));
}

/** Links a release as an installation does, and reports the result in the record. */
async function link(path = one, paths = keep, worker = "shop"): Promise<void> {
  const describe = (it: string) => ({
    path: it,
    installedAt: 0,
    isInUse: true,
    carried: new Map(),
  });
  const options = { sources: async () => [describe(one)], users: [], pause: async () => {} };
  await change((trash) => kept.link(worker, paths, describe(path), { ...options, trash }));
  await kept.contracts.report(worker, paths);
}

const takeOver = () => change((trash) => kept.takeOver("shop", { trash, pause: async () => {} }));
const check = () => kept.check("shop", one, keep);

async function fill(): Promise<void> {
  write(`${one}/uploads/2026/a`, "invoice");
  write(`${one}/db.sqlite3`, database("old"));
  write(`${one}/db.sqlite3-wal`, "old row");
  await link();
}

async function replace(release: string, path: string, text: string): Promise<void> {
  await disk.removeTree(`${release}/${path.split("/")[0]}`);
  write(`${release}/${path}`, text);
}

const levels = ["/agent/kept", folder, `${folder}/uploads`, `${folder}/db.sqlite3+`];
const layouts = ["mount", "link", "link to a mount point"].flatMap((kind) =>
  levels.map((level) => [kind, level] as const),
);

describe.each(layouts)("with a %s at %s", (kind, level) => {
  const point = kind === "mount" ? level : "/mnt";
  let volume: Inode;

  beforeEach(fillVolume);

  async function fillVolume(): Promise<void> {
    volume = files.makeVolume();
    files.makeDirectories(kind === "mount" ? level : dirname(level), 0o700);
    files.mount(point, volume);
    files.makeDirectories(`${point}/lost+found`, 0o700);
    if (kind === "link") files.makeDirectories("/mnt/data", 0o700);
    if (kind !== "mount") disk.replaceWithLink(level, kind === "link" ? "/mnt/data" : "/mnt");
    await fill();
  }

  test("written files move onto the volume, and so do their replacements", async () => {
    expect(read(`${folder}/uploads/2026/a`)).toBe("invoice");
    expect(read(`${folder}/db.sqlite3+/db.sqlite3-wal`)).toBe("old row");
    expect([files.list(one).sort(), (await record())?.paths, events]).toEqual([keep, keep, []]);
    const before = texts(volume).filter(Boolean);
    await replace(one, "db.sqlite3", database("new"));
    await replace(one, "uploads/b", "new");
    await takeOver();
    await link(two);
    expect([read(`${two}/db.sqlite3`), read(`${two}/uploads/b`)]).toEqual([database("new"), "new"]);
    expect(read(`${folder}/db.sqlite3+/db.sqlite3-wal`)).toBeUndefined();
    const rescued = events.flatMap((it) => texts(/stays in (\S+)/.exec(it)?.[1] ?? ""));
    expect(rescued).toEqual(expect.arrayContaining(["invoice", "old row", database("old")]));
    expect(texts(volume)).toEqual(expect.arrayContaining(before));
    await pruneRescued(disk, "/agent", Date.now() + 15 * 86_400_000);
    expect(texts("/").filter((it) => before.includes(it))).toEqual([]);
  });

  // In the other layouts, the entries disappear with the volume, so nothing can be written to them.
  if (kind !== "link" && dirname(level) === folder)
    test("replacements survive an unmount at any point of their takeover", async () => {
      for (let call = 1; ; call += sweepStride) {
        await reset();
        await fillVolume();
        await replace(one, "db.sqlite3", database("new"));
        await replace(one, "uploads/b", "new");
        let callsLeft = call;
        beforeSystemCall = () => --callsLeft === 0 && files.unmount(volume);
        await takeOver().catch(() => expect(callsLeft).toBeLessThan(1));
        if (callsLeft > 0) return expect(call).toBeGreaterThan(50);
        files.mount(point, volume);
        await takeOver();
        const found = ["db.sqlite3", "uploads/b", "uploads/2026/a"].map((it) =>
          read(`${one}/${it}`),
        );
        expect(found, `call ${call}`).toEqual([database("new"), "new", undefined]);
      }
    });

  test("nothing starts or changes while the volume is away", async () => {
    files.unmount(volume);
    const before = files.walk("/").map(([path]) => path);
    await expect(check()).rejects.toThrow("is missing on agent a");
    await expect(link(two)).rejects.toThrow("Mount its volume");
    for (const _ of [1, 2]) await kept.contracts.sync(async () => true);
    expect(files.walk("/").map(([path]) => path)).toEqual(before);
    expect(await record()).toMatchObject({ paths: keep, problem: events[0] });
    files.mount(point, volume);
    expect(await check()).toMatchObject({ isLinked: true });
    await kept.contracts.reportAll();
    expect((await record())?.problem).toBeUndefined();
    expect(events.slice(1)).toEqual([expect.stringContaining("is back")]);
  });

  test("a deletion removes the data, and leaves the layout", async () => {
    await setRecord({ ...(await record()), isDeleting: true });
    await kept.contracts.sync(async () => true);
    expect(await record()).toBeUndefined();
    expect(texts("/")).not.toContain("invoice");
    expect(texts("/")).not.toContain("old row");
    expect(files.get(level).volume).toBe(volume.volume);
  });

  test("a restore elsewhere sets the data aside on its volume", async () => {
    const before = texts(volume).filter(Boolean);
    await setRecord({ agent: "b", identity: "2", replaces: "1" });
    await kept.contracts.sync(async () => true);
    expect(await record()).toEqual({ agent: "b", identity: "2" });
    expect(read(`${folder}/uploads/2026/a`)).toBeUndefined();
    const rescued = events.flatMap((it) => texts(/stay in (\S+)/.exec(it)?.[1] ?? ""));
    expect(rescued).toEqual(expect.arrayContaining(["invoice", "old row"]));
    expect(texts(volume)).toEqual(expect.arrayContaining(before));
  });
});

describe("data is missing", () => {
  test.each([
    ["uploads", `${folder}/uploads`],
    ["db.sqlite3", `${folder}/db.sqlite3+/db.sqlite3`],
    ["db.sqlite3, uploads", "/agent/kept"],
  ])("(%s) after the removal of %s, until the owner accepts that", async (names, path) => {
    await fill();
    await disk.removeTree(path);
    await expect(check()).rejects.toThrow(`(${names}) is missing`);
    await setRecord({ formerPaths: keep });
    await link();
    expect(await record()).toMatchObject({ paths: keep, directory: folder });
  });

  test("if an empty directory has taken the place of a filled one", async () => {
    await fill();
    files.rename(`${folder}/uploads`, "/mnt/uploads");
    files.makeDirectories(`${folder}/uploads`, 0o700);
    await expect(check()).rejects.toThrow("(uploads) is missing");
  });

  test("if the bare mount point has an older copy, and then no new worker writes there", async () => {
    await fill();
    const volume = files.makeVolume();
    files.mount("/agent/kept", volume);
    write(`${folder}/uploads/newer`, "");
    write(`${folder}/db.sqlite3+/db.sqlite3`, database("newer"));
    await kept.contracts.reportAll();
    files.unmount(volume);
    await expect(check()).rejects.toThrow("no volume is at /agent/kept");
    await expect(link(two, keep, "blog")).rejects.toThrow("no volume is at /agent/kept");
    expect(files.list("/agent/kept")).toEqual(["shop"]);
  });

  test("if its volume is unmounted at any point of a report, as right after a stop", async () => {
    await fill();
    const [volume, uploads] = [files.makeVolume(), `${folder}/uploads`];
    const mountOf = disk.mountOf.bind(disk);
    let callsLeft = 0;
    vi.spyOn(disk, "mountOf").mockImplementation((path) => {
      if (--callsLeft === 0) files.unmount(volume);
      return mountOf(path);
    });
    for (let call = 1; ; call++) {
      files.mount(uploads, volume);
      write(`${uploads}/photo`, "");
      await kept.contracts.reportAll();
      callsLeft = call;
      await kept.contracts.report("shop", keep, true);
      if (callsLeft > 0) return expect(call).toBeGreaterThan(2);
      await expect(check(), `call ${call}`).rejects.toThrow(`no volume is at ${uploads}`);
    }
  });

  test("according to the last known record while the store is unreachable", async () => {
    await fill();
    vi.spyOn(store, "readKeys").mockRejectedValue(new Error("no leader"));
    await kept.contracts.refresh("shop");
    await check();
    await disk.removeTree(folder);
    await expect(check()).rejects.toThrow("is missing");
  });
});

describe("nothing is missing", () => {
  test("if the program never creates its file, or empties its directory", async () => {
    write(`${one}/uploads/a`, "");
    await link();
    files.remove(`${one}/uploads/a`);
    expect(await check()).toMatchObject({ isLinked: true });
  });

  test("if the owner adds and removes other things beside the data", async () => {
    await fill();
    const strays = ["lost+found/1", "uploads.bak/a", "all.tar"].map((it) => `${folder}/${it}`);
    for (const path of strays) write(path, "");
    disk.replaceWithLink(`${folder}/old`, "/nowhere");
    await link(two);
    expect([files.list(two).sort(), (await record())?.paths]).toEqual([keep, keep]);
    await disk.removeTree(`${folder}/uploads.bak`);
    await check();
  });

  test("if the owner removes the empty directory of a deploy that was rolled back", async () => {
    await fill();
    await link(two, [...keep, "media"]);
    await link(one, keep);
    files.remove(`${folder}/media`);
    await check();
  });

  test("if a record of 0.4.0 lists names that were never kept", async () => {
    write(`${folder}/uploads/a`, "");
    write(`${folder}/all.tar`, "");
    write("/agent/serving.json", JSON.stringify({ shop: "releases/shop/one" }));
    disk.replaceWithLink(`${one}/uploads`, `${folder}/uploads`);
    await setRecord({ paths: ["all.tar", "lost/found", "uploads", "uploads.bak"] });
    files.rename(folder, "/mnt/shop");
    await expect(check()).rejects.toThrow("(uploads) is missing");
    files.rename("/mnt/shop", folder);
    await kept.contracts.sync(async () => true);
    expect((await record())?.paths).toEqual(["uploads"]);
  });
});

test("an empty restored path stays kept although its setting is removed before the first link", async () => {
  files.makeDirectories(`${folder}/uploads`, 0o700);
  await setRecord({ paths: ["uploads"], filled: [] });
  await kept.contracts.report("shop", []);
  await link(one, []);
  expect(await disk.isLinkTo(`${one}/uploads`, `${folder}/uploads`)).toBe(true);
  expect([await kept.list("shop"), (await record())?.paths]).toEqual([["uploads"], []]);
});

test.each([
  ["the previous user", 1],
  ["a third user", 3],
])(
  "%s gets all files after an interrupted change of user, even on a full disk",
  async (_, next) => {
    const giveTo = (uid: number) => {
      files.setAttributes(files.get(one), { uid, gid: uid });
      return kept.giveTo("shop", one);
    };
    for (let call = 1; ; call++) {
      await reset();
      await fill();
      await giveTo(1);
      let callsLeft = call;
      beforeSystemCall = () => {
        if (--callsLeft <= 0) throw new Error("killed");
      };
      await giveTo(2).catch(() => expect(callsLeft).toBeLessThan(1));
      if (callsLeft > 0) return expect(call).toBeGreaterThan(20);
      beforeSystemCall = () => {};
      files.get(folder).volume.lacks = "blocks";
      await giveTo(next);
      const others = files
        .walk(folder)
        .filter(([path, { uid }]) => path !== folder && uid !== next);
      expect(
        others.map(([path]) => path),
        `call ${call}`,
      ).toEqual([]);
    }
  },
);

describe("a path from a failed deploy", () => {
  const more = [...keep, "public/storage/avatars"];

  test("is not kept if the running release cannot link it", async () => {
    await fill();
    files.makeDirectories(`${one}/public`, 0o700);
    disk.replaceWithLink(`${one}/public/storage`, "../storage");
    await expect(link(two, more)).rejects.toThrow("through a link");
    expect(await kept.list("shop")).toEqual(keep);
  });

  test("does not stop a release that cannot link it", async () => {
    await link(two, more);
    await disk.removeTree(`${one}/public`);
    disk.replaceWithLink(`${one}/public`, "storage");
    await link(one);
    expect(events).toEqual([expect.stringContaining("cannot link the kept public/storage/")]);
  });

  test("is not kept if its volume is full, and the program's files stay", async () => {
    const volume = files.makeVolume();
    files.makeDirectories("/agent/kept", 0o700);
    files.mount("/agent/kept", volume);
    await link(one, ["uploads"]);
    write(`${one}/db.sqlite3`, database("rows"));
    volume.volume.lacks = "blocks";
    await expect(link(two)).rejects.toThrow("the disk at /agent/kept is full");
    expect([read(`${one}/db.sqlite3`), await kept.list("shop")]).toEqual([
      database("rows"),
      ["uploads"],
    ]);
  });
});

describe("a replacement", () => {
  test("wins although a process still writes to the file that it replaced", async () => {
    await fill();
    await replace(one, "db.sqlite3", database("imported"));
    write(`${folder}/db.sqlite3+/db.sqlite3`, database("written later"));
    await link();
    const { paths } = await inspectKeptData(disk, "/agent", "shop", await record());
    expect(read(paths[0]?.replacement?.path ?? "")).toBe(database("imported"));
    expect((await record())?.replacements).toEqual([`${one}/db.sqlite3`]);
  });

  test("that is the newest of two wins, and the other is rescued with its WAL", async () => {
    await fill();
    await link(two);
    await replace(two, "db.sqlite3", database("first"));
    write(`${two}/db.sqlite3-wal`, "first row");
    await replace(one, "db.sqlite3", database("second"));
    await takeOver();
    expect([read(`${two}/db.sqlite3`), files.list(two).sort()]).toEqual([database("second"), keep]);
    expect(texts("/agent/rescued")).toEqual(
      expect.arrayContaining([database("first"), "first row"]),
    );
  });

  test("can be a file where Portal had assumed a directory", async () => {
    await link(one, ["state"]);
    await replace(one, "state", "saved");
    await takeOver();
    await link(two, ["state"]);
    expect([read(`${two}/state`), files.list(folder)]).toEqual(["saved", ["state+"]]);
  });

  test("is never a file of code that is unpacked where a linked release was", async () => {
    await fill();
    await kept.forgetRelease(one);
    await replace(one, "db.sqlite3", database("seed"));
    await takeOver();
    await link();
    expect(read(`${one}/db.sqlite3`)).toBe(database("old"));
  });
});

test("a file that the owner puts beside the directory of a kept file is pointed out", async () => {
  await fill();
  write(`${folder}/db.sqlite3`, database("imported"));
  await link();
  expect(events).toEqual([expect.stringContaining(`is ${folder}/db.sqlite3+/db.sqlite3.`)]);
  files.remove(`${folder}/db.sqlite3+/db.sqlite3`);
  await expect(check()).rejects.toThrow("db.sqlite3 belongs in the directory db.sqlite3+");
});
