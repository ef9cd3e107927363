import { mkdtempSync, readdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test, vi } from "vitest";
import { silentLogger } from "../../../base/log/logger.ts";
import { writeTree } from "../../../io/archive/testing/archives.ts";
import { systemTreeDisk } from "../../../io/disk/tree-disk.ts";
import { systemClock } from "../../../io/time/clock.ts";
import { rollBackWorker } from "../../commands/workers/roll-back.ts";
import { AppWorld, codeOf } from "../../planner/testing/app-world.ts";
import { MemoryStore } from "../../shared/store/testing/memory-store.ts";
import { KeptDirectories } from "../kept-data/kept-directories.ts";
import { realReleaseSystem } from "../kept-data/release-system.ts";
import { Releases } from "./releases.ts";

test("a release that is in use by another program does not keep the others on the disk", async () => {
  const root = mkdtempSync(join(tmpdir(), "portal-releases-"));
  writeTree(root, { "releases/a/1/file": "", "releases/b/1/file": "" });
  const store = new MemoryStore(systemClock).client();
  const common = {
    ...realReleaseSystem,
    store,
    clock: systemClock,
    log: silentLogger,
    events: { write: async () => {} },
  };
  const kept = new KeptDirectories({ dataFolder: root, agent: "one", identity: "1" }, common);
  const releases = new Releases(root, { ...common, kept });
  const rename = vi.spyOn(systemTreeDisk, "rename").mockRejectedValueOnce(new Error("EBUSY"));
  onTestFinished(() => {
    rename.mockRestore();
    releases.close();
    rmSync(root, { recursive: true, force: true });
  });
  await releases.prune();
  expect(readdirSync(join(root, "releases"))).toEqual(["a"]);
});

test("failed deploys and undone releases do not evict the target of a rollback", async () => {
  const root = mkdtempSync(join(tmpdir(), "portal-releases-"));
  const world = new AppWorld();
  world.agent("a");
  const events = { write: async () => {} };
  const common = {
    ...realReleaseSystem,
    store: world.author.store,
    clock: systemClock,
    log: silentLogger,
    events,
  };
  const kept = new KeptDirectories({ dataFolder: root, agent: "a", identity: "1" }, common);
  const releases = new Releases(root, { ...common, kept });
  onTestFinished(() => {
    releases.close();
    rmSync(root, { recursive: true, force: true });
  });
  const open = (code: number) =>
    releases.open({ worker: "shop", artifact: codeOf(code), user: undefined });
  const deploy = async (code: number, outcome: "ready" | "failed") => {
    world.outcomes.set(`shop/${(world.record("shop")?.generation ?? 0) + 1}`, outcome);
    await world.deploy(code);
    const handle = open(code);
    writeTree(handle.path, { file: "" });
    await handle.install();
    handle.close();
  };
  const remaining = async () => {
    await releases.prune();
    return readdirSync(join(root, "releases/shop")).map((name) => Number(name[0]));
  };
  for (const code of [1, 2]) await deploy(code, "ready");
  const running = open(2);
  for (const code of [3, 4]) await deploy(code, "failed");
  expect(await remaining()).toEqual([1, 2, 4]);

  await deploy(5, "ready");
  await rollBackWorker(world.author, "shop");
  world.run();
  running.close();
  expect(await remaining()).toEqual([1, 2]);
});
