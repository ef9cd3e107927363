// Tests kept files and the refusal of updates through Releases, on the real file system.

import * as fs from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout } from "node:timers/promises";
import { afterEach, beforeEach, describe, expect, test } from "vitest";
import { silentLogger } from "../../../base/log/logger.ts";
import { tarOf, writeTree } from "../../../io/archive/testing/archives.ts";
import { platform } from "../../../io/platform/platform.ts";
import { systemClock } from "../../../io/time/clock.ts";
import { storeArtifact } from "../../shared/artifacts/stored-artifacts.ts";
import { newPathEventKind } from "../../shared/model/kept-data.ts";
import { keys } from "../../shared/model/keys.ts";
import {
  featuresOf,
  type WorkerSpecInput,
  workerSpecSchema,
} from "../../shared/model/worker-spec.ts";
import { putJson, type Store } from "../../shared/store/store.ts";
import { MemoryStore } from "../../shared/store/testing/memory-store.ts";
import { KeptDirectories } from "../kept-data/kept-directories.ts";
import { realReleaseSystem } from "../kept-data/release-system.ts";
import { type ReleaseHandle, Releases } from "./releases.ts";

const database = (rows: string) => `SQLite format 3\0${rows}`;
const app = { processes: {} };

let root: string;
let store: Store;
let releases: Releases;
let warnings: string[];
let generation: number;

function startAgent(): void {
  releases?.close();
  const common = { ...realReleaseSystem, store, clock: systemClock, log: silentLogger };
  const write = async (all: readonly { kind: string; message: string }[]) =>
    void warnings.push(...all.filter((it) => it.kind !== newPathEventKind).map((it) => it.message));
  const options = { dataFolder: root, agent: "one", identity: "1" };
  const kept = new KeptDirectories(options, { ...common, events: { write } });
  releases = new Releases(root, { ...common, kept });
}

beforeEach(() => {
  root = fs.mkdtempSync(join(tmpdir(), "portal-unkept-"));
  store = new MemoryStore(systemClock).client();
  [warnings, generation] = [[], 0];
  startAgent();
});
afterEach(async () => {
  releases.close();
  await releases.prune();
  fs.rmSync(root, { recursive: true, force: true });
});

interface Deploy extends Partial<WorkerSpecInput> {
  readonly files?: Record<string, string>;
  readonly slot?: string;
  readonly deployment?: object;
  readonly onPause?: () => void;
}

/** Installs and starts a new generation, as an assignment does. */
async function deploy(version: string, more: Deploy = {}): Promise<ReleaseHandle> {
  const { files, slot = "0", deployment, onPause, ...settings } = more;
  const entries = Object.entries({ version, ...files });
  const archive = tarOf(entries.map(([path, content]) => ({ path, content })));
  const artifact = { sha256: (await storeArtifact(store, archive)).sha256 };
  const spec = workerSpecSchema.parse({ name: "web", run: { shell: "x" }, artifact, ...settings });
  const { name: worker, keep, dataOf } = spec;
  const rollout = { generation: ++generation, state: "rolling", startedAt: 0, progressAt: 0 };
  const record = { spec, generation, changedAt: 0, changedBy: "" };
  await store.commit(
    [],
    [
      putJson(keys.worker(worker), record),
      putJson(keys.deployment(worker), { ...rollout, ...deployment }),
    ],
  );
  const { processes: _, ...inherited } = spec;
  const job = { ...inherited, kind: "job" as const };
  const order = { worker, slot, generation, spec: slot === "release" ? job : spec };
  const handle = releases.open(
    { worker, artifact, user: undefined, keep, dataOf },
    { order, pause: async () => onPause?.() },
  );
  await handle.install().catch((error) => {
    handle.close();
    throw error;
  });
  handle.noteStarted();
  await setTimeout(20); // File times advance in steps of several milliseconds.
  return handle;
}
const read = ({ path }: ReleaseHandle, name: string) => fs.readFileSync(join(path, name), "utf8");

describe("an update", () => {
  test("of a plain worker is refused only for a database", async () => {
    const first = await deploy("v1");
    writeTree(first.path, { "uploads/a": "", "notes.db": "text", "db/main": database("") });
    await expect(deploy("v2")).rejects.toThrow(
      "(db/main): deploy with --keep db/main to carry it over, or --discard db/main if",
    );
    await deploy("v2", { discard: ["db/*"] });
    expect(warnings).toEqual([expect.stringContaining("(notes.db, uploads/)")]);
  });

  test("of an app is refused for any data, before its release command", async () => {
    const first = await deploy("v1", app);
    writeTree(first.path, { "uploads/a": "", "static/a.css": "", "a.log": "", "tmp/a": "" });
    const next = { ...app, slot: "release", keep: ["media"] };
    await expect(deploy("v2", next)).rejects.toThrow(
      "(static/, uploads/): add to portal.yaml `keep: [media, static, uploads]`",
    );
    await deploy("v2", { ...next, keep: ["uploads"], discard: ["static", "*.log", "tmp"] });
    first.close();
    await releases.prune();
    expect(warnings).toEqual([]);
  });

  test.each(["out/invoice.html", "tmp/order.pdf", "cache/prices", "stock.lock", "app.log"])(
    "that 0.4.0 allowed after a write of %s still succeeds, and reports and rescues that file",
    async (name) => {
      const first = await deploy("v1", app);
      writeTree(first.path, { [name]: "written" });
      await deploy("v2", app);
      expect(warnings).toEqual([expect.stringContaining(name.replace(/\/.*/, "/"))]);
      first.close();
      await store.commit([], [{ delete: keys.worker("web") }]);
      await releases.prune();
      const [, folder = ""] = /stay in (\S+)/.exec(warnings[1] ?? "") ?? [];
      expect(fs.readFileSync(join(folder, name), "utf8")).toBe("written");
    },
  );

  test("is refused for a database in tmp, and for one that has changed only in its WAL", async () => {
    const first = await deploy("v1", { files: { "a.db": database(""), "b.db": database("") } });
    writeTree(first.path, { "a.db-wal": "row", "b.db-wal": "", "b.db-shm": "read" });
    writeTree(first.path, { ".tmp/data.db": database("") });
    await expect(deploy("v2")).rejects.toThrow("(.tmp/data.db, a.db)");
  });

  test("of a stopped worker is refused after a restart of the agent, however often", async () => {
    const first = await deploy("v1");
    writeTree(first.path, { "app.db": database("") });
    first.close();
    for (const version of ["v2", "v3", "v4", "v5"]) {
      await expect(deploy(version)).rejects.toThrow("app.db");
      await releases.prune();
      startAgent();
    }
  });

  test("is not refused for the files of a release that failed", async () => {
    await deploy("v1");
    const failed = await deploy("v2");
    writeTree(failed.path, { "app.db": database("") });
    failed.close();
    await deploy("v3");
  });

  test.each([
    ["an automatic rollback", { takesBack: 1 }],
    ["the replacement of a lost instance", { state: "succeeded" }],
  ])("does not include %s", async (_, deployment) => {
    writeTree((await deploy("v1")).path, { "app.db": database("") });
    await deploy("v2", { deployment });
  });

  test("includes a manual rollback, which honours the running generation's discard", async () => {
    const first = await deploy("v1", app);
    const second = await deploy("v2", { ...app, discard: ["*.csv"] });
    first.close();
    writeTree(second.path, { "report.csv": "", "app.db": database("") });
    await expect(deploy("v1", app)).rejects.toThrow("(app.db)");
  });
});

describe.runIf(platform.hasFileLinks)("a kept file", () => {
  const keep = ["db.sqlite3"];

  test("starts as the deployed file, or as a dangling link", async () => {
    const both = [...keep, "var/new.db"];
    const first = await deploy("v1", { keep: both, files: { "db.sqlite3": "seed" } });
    writeTree(first.path, { "var/new.db": "created" });
    expect(warnings).toEqual([]);
    const second = await deploy("v2", { keep: both, files: { "db.sqlite3": "laptop" } });
    expect([read(second, "db.sqlite3"), read(second, "var/new.db")]).toEqual(["seed", "created"]);
    expect(warnings).toEqual([expect.stringContaining("ignores the deployed copy")]);
  });

  test("moves with its WAL, and only once its processes have stopped", async () => {
    const onPause = () => writeTree(first.path, { "store-wal": "last row" });
    const first = await deploy("v1", { files: { store: database("old") }, onPause });
    const second = await deploy("v2", { keep: ["store"], files: { store: database("laptop") } });
    const kept = fs.realpathSync(join(second.path, "store"));
    expect(fs.realpathSync(join(first.path, "store"))).toBe(kept);
    expect(read(second, "store")).toBe(database("old"));
    expect(fs.readFileSync(`${kept}-wal`, "utf8")).toBe("last row");
    expect(fs.readdirSync(first.path).sort()).toEqual(["store", "version"]);
    await deploy("v3");
  });

  test("is complete after a crash between its adoption and its link", async () => {
    const first = await deploy("v1");
    writeTree(first.path, { "db.sqlite3": database(""), "db.sqlite3-wal": "row" });
    const holder = join(root, "kept/web/db.sqlite3+");
    fs.mkdirSync(holder, { recursive: true });
    for (const name of ["db.sqlite3", "db.sqlite3-wal"])
      fs.linkSync(join(first.path, name), join(holder, name));
    startAgent();
    await deploy("v1");
    expect(fs.readdirSync(first.path).sort()).toEqual(["db.sqlite3", "version"]);
    expect(fs.readlinkSync(join(first.path, "db.sqlite3"))).toBe(join(holder, "db.sqlite3"));
    expect(fs.readFileSync(join(holder, "db.sqlite3-wal"), "utf8")).toBe("row");
    expect(warnings).toEqual([]);
  });

  test("is not moved while a job may use it", async () => {
    writeTree((await deploy("v1")).path, { "db.sqlite3": database("") });
    const job = await deploy("v1", { name: "report", kind: "job", dataOf: "web" });
    await expect(deploy("v2", { keep })).rejects.toThrow("the job report/0 may be using it");
    job.close();
    await deploy("v2", { keep });
  });

  test("replaces the older copy of a release that a rollback returns to", async () => {
    const first = await deploy("v1");
    const second = await deploy("v2");
    writeTree(first.path, { "db.sqlite3": database("older") });
    first.close();
    writeTree(second.path, { "db.sqlite3": database("newer") });
    await deploy("v2", { keep });
    expect(read(await deploy("v1"), "db.sqlite3")).toBe(database("newer"));
    expect(warnings.join()).toContain("They stay in");
  });

  test("whose link the program replaces stays in its release until the next update takes it over", async () => {
    const first = await deploy("v1", { keep: ["state.json"], files: { "state.json": "old" } });
    writeTree(first.path, { part: "new" });
    fs.renameSync(join(first.path, "part"), join(first.path, "state.json"));
    const again = await deploy("v1", { files: { "state.json": "old" } });
    expect(read(again, "state.json")).toBe("new");
    expect(fs.lstatSync(join(again.path, "state.json")).isFile()).toBe(true);
    const next = await deploy("v2", { keep: ["state.json"], discard: ["*.json"] });
    expect(read(next, "state.json")).toBe("new");
  });

  test.each([[[]], [keep]])("is taken over after a restore, with discard %j", async (discard) => {
    const files = { "db.sqlite3": database("old") };
    let pauses = 0;
    const first = await deploy("v1", { keep, files, onPause: () => pauses++ });
    const holder = join(root, "kept/web/db.sqlite3+");
    writeTree(holder, { "db.sqlite3-wal": "old row" });
    writeTree(first.path, { "new.db": database("restored") });
    fs.renameSync(join(first.path, "new.db"), join(first.path, "db.sqlite3"));
    pauses = 0;
    const second = await deploy("v2", { keep, discard });
    expect(read(second, "db.sqlite3")).toBe(database("restored"));
    expect(fs.readlinkSync(join(first.path, "db.sqlite3"))).toBe(join(holder, "db.sqlite3"));
    expect(fs.readdirSync(holder)).toEqual(["db.sqlite3"]);
    expect(pauses).toBe(1);
    const saved = /previous database stays in (\S+)/.exec(warnings.join())?.[1] ?? "";
    expect(fs.readFileSync(join(saved, "db.sqlite3+/db.sqlite3"), "utf8")).toBe(database("old"));
  });

  test("is never taken through a link that the program has planted", async () => {
    const first = await deploy("v1");
    writeTree(root, { "outside/a.db": database("secret") });
    fs.symlinkSync(join(root, "outside/a.db"), join(first.path, "db.sqlite3"));
    fs.symlinkSync(join(root, "outside"), join(first.path, "var"));
    const second = await deploy("v2", { keep });
    expect(fs.existsSync(join(second.path, "db.sqlite3"))).toBe(false);
    await expect(deploy("v3", { keep: ["var/a.db"] })).rejects.toThrow("through a link");
    expect(fs.statSync(join(root, "outside/a.db")).nlink).toBe(1);
  });
});

test("earlier agents do not get a worker with a kept file", () => {
  const features = (keep: string[]) =>
    featuresOf(workerSpecSchema.parse({ name: "web", run: { shell: "x" }, keep }));
  expect(features(["data"])).toEqual(["keep"]);
  expect(features(["db.sqlite3"])).toEqual(["keep", "keep.files"]);
});

test("a pattern cannot make the agent backtrack", () => {
  const spec = { name: "web", run: { shell: "x" }, discard: ["*a*a*a*a*b"] };
  expect(workerSpecSchema.safeParse(spec).error?.message).toContain("one * in each name");
});
