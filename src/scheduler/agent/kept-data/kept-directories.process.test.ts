// Tests kept and unkept data through Releases, on the real file system.

import * as fs from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout } from "node:timers/promises";
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { silentLogger } from "../../../base/log/logger.ts";
import { Status } from "../../../base/status.ts";
import { patience } from "../../../base/testing/patience.ts";
import { PortalError } from "../../../client/index.ts";
import { tarOf, writeTree } from "../../../io/archive/testing/archives.ts";
import { systemClock } from "../../../io/time/clock.ts";
import { storeArtifact } from "../../shared/artifacts/stored-artifacts.ts";
import { newPathEventKind } from "../../shared/model/kept-data.ts";
import { keys } from "../../shared/model/keys.ts";
import { putJson, type Store } from "../../shared/store/store.ts";
import { MemoryStore } from "../../shared/store/testing/memory-store.ts";
import {
  type BuildStep,
  type ReleaseHandle,
  type ReleaseRequest,
  Releases,
} from "../releases/releases.ts";
import { KeptDirectories } from "./kept-directories.ts";
import { realReleaseSystem } from "./release-system.ts";

let root: string;
let store: Store;
let kept: KeptDirectories;
let releases: Releases;
let warnings: string[];

beforeEach(() => {
  root = fs.mkdtempSync(join(tmpdir(), "portal-kept-"));
  store = new MemoryStore(systemClock).client();
  warnings = [];
  const common = { ...realReleaseSystem, store, clock: systemClock, log: silentLogger };
  kept = new KeptDirectories(
    { dataFolder: root, agent: "one", identity: "1" },
    {
      ...common,
      events: {
        write: async (all) =>
          void warnings.push(
            ...all.filter((it) => it.kind !== newPathEventKind).map((it) => it.message),
          ),
      },
    },
  );
  releases = new Releases(root, { ...common, kept });
});
afterEach(async () => {
  vi.restoreAllMocks();
  releases.close();
  await releases.prune();
  fs.rmSync(root, { recursive: true, force: true });
});

async function install(version: string, more: Partial<ReleaseRequest> = {}, build?: BuildStep) {
  const { sha256 } = await storeArtifact(store, tarOf([{ path: "data/seed", content: version }]));
  const handle = releases.open({ worker: "web", artifact: { sha256 }, user: undefined, ...more });
  await handle.install(build);
  await setTimeout(20); // File times advance in steps of several milliseconds.
  return handle;
}
const read = ({ path }: ReleaseHandle, name: string) => fs.readFileSync(join(path, name), "utf8");
const pin = (more: object) =>
  store.commit([], [putJson(keys.data("web"), { agent: "one", identity: "1", ...more })]);

test("adopts a running release's files, and shares them with all later releases", async () => {
  const first = await install("v1");
  writeTree(first.path, { "data/a": "early" });
  const second = await install("v2", { keep: ["data", "public/uploads"] });
  writeTree(first.path, { "public/uploads/b": "late" });
  const others = [
    await install("v3"),
    await install("v4", { worker: "job", dataOf: "web" }),
    await install("v5", { keep: ["public", "data/inner"] }),
  ];
  for (const release of [first, second, ...others]) {
    expect(["data/seed", "data/a", "public/uploads/b"].map((name) => read(release, name))).toEqual([
      "v1",
      "early",
      "late",
    ]);
    release.close();
  }
  await releases.prune();
  expect(fs.readdirSync(join(root, "releases"))).toEqual([]);
  expect(read(await install("v6"), "public/uploads/b")).toBe("late");
  expect([...new Set(warnings)]).toEqual([
    expect.stringMatching(
      /ignores the deployed files there, such as data\/seed.*--exclude \/data$/,
    ),
  ]);
});

test("reports and rescues every written file, and names the likely data first", async () => {
  const first = await install("v1", {}, async (path) => void writeTree(path, { built: "" }));
  writeTree(first.path, {
    "app.db": "",
    "dist/uploads/a.png": "",
    "dist/a.js": "",
    ".next/server/a": "",
    "a.log": "",
    "lib/__pycache__/a": "",
  });
  await install("v2");
  expect(warnings).toEqual([
    expect.stringMatching(/\(app.db, dist\/uploads\/, .*a.log.*--keep dist\/uploads to carry/),
  ]);
  writeTree(root, { "rescued/web/1000/expired": "" });
  first.close();
  await releases.prune();
  const [time = ""] = fs.readdirSync(join(root, "rescued/web"));
  const saved = fs.readdirSync(join(root, "rescued/web", time), {
    recursive: true,
    withFileTypes: true,
  });
  expect(saved.flatMap((it) => (it.isFile() ? it.name : [])).sort()).toEqual([
    "a",
    "a",
    "a.js",
    "a.log",
    "a.png",
    "app.db",
  ]);
});

test("following the warning recovers the files of an earlier version's release", async () => {
  const first = await install("v1");
  fs.rmSync(join(root, "installed"), { recursive: true });
  await setTimeout(300);
  writeTree(first.path, { "uploads/a": "paid" });
  await install("v2");
  first.close();
  expect(warnings).toEqual([expect.stringContaining("(uploads/)")]);
  expect(read(await install("v2", { keep: ["uploads"] }), "uploads/a")).toBe("paid");
});

test("refuses a path through a link, and another machine's data", async () => {
  const first = await install("v1");
  writeTree(root, { "outside/uploads/a": "" });
  fs.symlinkSync(join(root, "outside"), join(first.path, "public"), "junction");
  await expect(install("v1", { keep: ["public/uploads"] })).rejects.toThrow("through a link");
  expect(fs.lstatSync(join(root, "outside/uploads")).isDirectory()).toBe(true);
  await pin({ identity: "2" });
  await expect(install("v2")).rejects.toThrow("another data directory");
});

test.runIf(process.getuid?.() === 0)(
  "the data follows the user, also back after a failure",
  async () => {
    const first = await install("v1", { keep: ["data"] });
    fs.symlinkSync(root, join(first.path, "data/link"));
    const owner = () => fs.statSync(join(first.path, "data/seed")).uid;
    const second = await install("v1", { user: "nobody" });
    expect(owner()).not.toBe(0);
    expect(fs.statSync(root).uid).toBe(0);
    second.close();
    await releases.prune();
    expect(owner()).toBe(0);
  },
);

test("deletes data on request, once no release uses it", async () => {
  await install("v1", { keep: ["data"] });
  await pin({ isDeleting: true });
  await kept.contracts.sync(async () => false);
  expect(await kept.list("web")).toEqual(["data"]);
  await kept.contracts.sync(async () => true);
  expect(await kept.list("web")).toEqual([]);
  expect((await store.readKeys([keys.data("web")])).entries).toEqual([]);
});

test("sets data aside that a restore elsewhere has replaced, once no release uses it", async () => {
  await install("v1", { keep: ["data"] });
  const moved = { agent: "other", identity: "other" };
  await pin(moved);
  await kept.contracts.sync(async () => true);
  await pin({ ...moved, replaces: "1" });
  await kept.contracts.sync(async () => false);
  expect(await kept.list("web")).toEqual(["data"]);
  await kept.contracts.sync(async () => true);
  expect(await kept.list("web")).toEqual([]);
  const [, rescued = ""] = /was restored on other\. .* stay in (\S+)/.exec(warnings.join()) ?? [];
  expect(fs.readdirSync(join(rescued, "kept/data"))).toEqual(["seed"]);
  const { entries } = await store.readKeys([keys.data("web")]);
  expect(JSON.parse(Buffer.from(entries[0]?.value ?? []).toString())).toEqual(moved);
});

test("merges the files of several releases, unless their names collide", async () => {
  const first = await install("v1");
  writeTree(first.path, { "uploads/2025/a": "old", "data/app.db": "old", "data/app.db-wal": "" });
  const second = await install("v2");
  writeTree(second.path, { "uploads/b": "new", "data/app.db": "new" });
  first.close();
  await install("v2", { keep: ["uploads", "data"] });
  expect([read(second, "uploads/2025/a"), read(second, "uploads/b")]).toEqual(["old", "new"]);
  expect(fs.readdirSync(join(second.path, "data"))).toEqual(["app.db", "seed"]);
  expect(warnings.join()).toContain(join(first.path, "data"));
});

test("warns again when a failed deploy is repeated", async () => {
  writeTree((await install("v1")).path, { "uploads/a": "" });
  (await install("v2")).close();
  await install("v2");
  await install("v2");
  expect(warnings).toHaveLength(2);
});

test("a failed build does not count among the releases that are kept for rollbacks", async () => {
  await store.commit([], [putJson(keys.worker("web"), {})]);
  const { sha256 } = await storeArtifact(store, tarOf([{ path: "a" }]));
  const handle = releases.open({ worker: "web", artifact: { sha256 }, user: undefined });
  await expect(handle.install(() => Promise.reject(new Error("broken")))).rejects.toThrow("broken");
  handle.close();
  await releases.prune();
  expect(fs.existsSync(handle.path)).toBe(false);
});

test("an unreachable store delays an installation instead of failing it", async () => {
  const outage = new PortalError(Status.UNAVAILABLE, "no leader", { notExecuted: true });
  vi.spyOn(kept.contracts, "requireHere").mockRejectedValueOnce(outage);
  expect(read(await install("v1", { keep: ["data"] }), "data/seed")).toBe("v1");
});

test("rescues logs apart from data that they could displace", async () => {
  const first = await install("v1");
  writeTree(first.path, { "audit.log": "" });
  await install("v2");
  first.close();
  await releases.prune();
  const [time = ""] = fs.readdirSync(join(root, "rescued/web@logs"));
  expect(fs.readdirSync(join(root, "rescued/web@logs", time))).toEqual(["audit.log"]);
  expect(warnings).toHaveLength(2);
});

test("an upload counts as data even if it is named like a disposable file", async () => {
  writeTree((await install("v1")).path, { "dist/uploads/cache/report.html": "" });
  await install("v2");
  expect(warnings).toEqual([expect.stringContaining("dist/uploads/")]);
});

test.runIf(process.getuid?.() === 0)("a job that shares data leaves it to its owner", async () => {
  const web = await install("v1", { keep: ["data"], user: "nobody" });
  await install("v1", { worker: "backup", dataOf: "web" });
  await install("v1", { worker: "report", dataOf: "web", keep: ["reports"] });
  const { uid } = fs.statSync(web.path);
  for (const path of [web.path, join(web.path, "data"), join(web.path, "reports")]) {
    expect(fs.statSync(path)).toMatchObject({ uid, mode: 0o40700 });
  }
});

test("a requested deletion follows when the last release is closed", async () => {
  const first = await install("v1", { keep: ["data"] });
  await releases.prune();
  await pin({ isDeleting: true });
  const record = async () => (await store.readKeys([keys.data("web")])).entries[0]?.value;
  await vi.waitFor(
    async () => expect(Buffer.from((await record()) ?? []).toString()).toContain("paths"),
    patience,
  );
  first.close();
  await vi.waitFor(async () => expect(await record()).toBeUndefined(), patience);
});

test("keeps all of a worker's releases until the one that it changes to is installed", async () => {
  const running = await install("v1");
  running.close();
  releases.open({ worker: "web", artifact: { sha256: "0".repeat(64) }, user: undefined });
  await releases.prune();
  expect(fs.existsSync(running.path)).toBe(true);
});

const withAssets = (version: string) =>
  install(version, { assets: [{ path: "public" }] }, async (path) => {
    writeTree(path, { [`public/${version}.js`]: version, "public/index": version });
  });
const assetsIn = ({ path }: ReleaseHandle) => fs.readdirSync(join(path, "public")).sort().join();

test("releases exchange their assets in deploys and rollbacks, without a warning", async () => {
  const first = await withAssets("a");
  const second = await withAssets("b");
  expect([first, second].map(assetsIn)).toEqual(["a.js,b.js,index", "a.js,b.js,index"]);
  expect([read(second, "public/a.js"), read(second, "public/index")]).toEqual(["a", "b"]);
  first.close();
  expect(assetsIn(await withAssets("c"))).toBe("a.js,b.js,c.js,index");
  second.close();
  expect(assetsIn(await withAssets("a"))).toBe("a.js,b.js,c.js,index");
  await releases.prune();
  expect(warnings).toEqual([]);
});

test("carried assets expire a day after their release, unless the worker has changed them", async () => {
  const start = systemClock.wallNow();
  const at = (hours: number) =>
    vi.spyOn(systemClock, "wallNow").mockReturnValue(start + hours * 3.6e6);
  const [first, second] = [await withAssets("a"), await withAssets("b")];
  first.close();
  at(20);
  const third = await withAssets("c");
  writeTree(second.path, { "public/a.js": "changed" });
  at(25);
  await releases.prune();
  expect([second, third].map(assetsIn)).toEqual(["a.js,b.js,c.js,index", "b.js,c.js,index"]);
});

test("assets exclude written files and links, and are not copied through a link", async () => {
  const first = await withAssets("a");
  writeTree(root, { "outside/secret": "" });
  writeTree(first.path, { "public/photo": "" });
  fs.symlinkSync(join(root, "outside"), join(first.path, "public/link"), "junction");
  const second = await withAssets("b");
  expect(assetsIn(second)).toBe("a.js,b.js,index");
  fs.rmSync(join(second.path, "public"), { recursive: true });
  fs.symlinkSync(join(root, "outside"), join(second.path, "public"), "junction");
  await withAssets("c");
  second.close();
  await releases.prune();
  expect(fs.readdirSync(join(root, "outside"))).toEqual(["secret"]);
});

test("a release that cannot be searched is rescued as a whole", async () => {
  const first = await install("v1");
  const deep = `${"a/".repeat(110)}upload`;
  writeTree(first.path, { [deep]: "data" });
  first.close();
  await releases.prune();
  expect(fs.readdirSync(join(root, "releases"))).toEqual([]);
  const [time = ""] = fs.readdirSync(join(root, "rescued/web"));
  expect(fs.readFileSync(join(root, "rescued/web", time, "release", deep), "utf8")).toBe("data");
});

test("a deploy that first keeps a path does not replace the files of the running code", async () => {
  const build =
    (files: Record<string, string>): BuildStep =>
    async (path) =>
      void writeTree(path, files);
  const first = await install("v1", {}, build({ "settings.json": "v1" }));
  const files = { "settings.json": "v2", "data/more/seed": "new" };
  const second = await install("v2", { keep: ["data", "settings.json"] }, build(files));
  expect(read(second, "data/more/seed")).toBe("new");
  second.close();
  await releases.prune();
  expect([read(first, "data/seed"), read(first, "settings.json")]).toEqual(["v1", "v1"]);
  expect(warnings).toContainEqual(expect.stringContaining("such as data/seed"));
});
