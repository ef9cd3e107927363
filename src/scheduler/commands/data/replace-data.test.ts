// Fails and kills a restore at each of its steps. The uploads are on a mounted volume.

import { dirname, join } from "node:path";
import { describe, expect, test, vi } from "vitest";
import { silentLogger } from "../../../base/log/logger.ts";
import { InterruptedError, OperationError } from "../../../base/operation-error.ts";
import type { TreeDisk } from "../../../io/disk/tree-disk.ts";
import { fileError, MemoryFileSystem } from "../../../io/testing/memory-file-system.ts";
import { memoryTreeDisk } from "../../../io/testing/memory-tree-disk.ts";
import { InterruptedRestores } from "../../agent/kept-data/interrupted-restores.ts";
import { PlanWorld } from "../../planner/testing/plan-world.ts";
import { stopWorker } from "../../shared/changes/worker-changes.ts";
import { hasPlacement, prepareStaging } from "../../shared/kept-data/place-restored-data.ts";
import { pruneRescued } from "../../shared/kept-data/rescue-folders.ts";
import type { DataRecord } from "../../shared/model/kept-data.ts";
import { keys } from "../../shared/model/keys.ts";
import type { Store } from "../../shared/store/store.ts";
import { type ReplaceDataDependencies, replaceData } from "./replace-data.ts";

const used = ["/agent/kept/shop/db+/db", "/agent/kept/shop/uploads/a", "/agent/releases/shop/1/db"];
const oldData = ["old", "old", "replaced"];
const newData = ["new", "new", undefined];

const uploads = "/agent/kept/shop/uploads";

function startSite() {
  const world = new PlanWorld();
  const files = new MemoryFileSystem(() => world.wallMs);
  const write = (path: string, text: string) => {
    files.makeDirectories(dirname(path), 0o700);
    files.write(files.create(path, "file", 0o600), text);
  };
  const volume = files.makeVolume();
  files.makeDirectories(uploads, 0o700);
  files.mount(uploads, volume);
  for (const [at, path] of used.entries()) write(path, oldData[at] ?? "");
  const paths = ["db", "uploads"];
  const ledger = { paths, releases: { "releases/shop/1": paths }, replacing: [] };
  write("/agent/links/shop.json", JSON.stringify(ledger));
  world.agent("one");
  world.put(keys.data("shop"), { agent: "one", identity: "one", paths, filled: [] });
  world.worker({ name: "shop", keep: paths });
  world.settle();
  const disk = memoryTreeDisk(files);
  const messages: string[] = [];
  const restore = (own: Partial<ReplaceDataDependencies> & { disk?: TreeDisk } = {}) =>
    replaceData(
      {
        disk: own.disk ?? disk,
        dataFolder: "/agent",
        worker: "shop",
        agent: "one",
        identity: "one",
        id: "1",
      },
      {
        author: world.author,
        check() {},
        async stage() {
          const staging = await prepareStaging(own.disk ?? disk, "/agent", "shop");
          write(join(staging.areas[0].staged, "db+/db"), "new");
          write(join(staging.areas[1]?.staged ?? "", "uploads/a"), "new");
          return staging;
        },
        async stop(names) {
          for (const name of names) await stopWorker(world.author, name, true);
          world.settle();
        },
        ...own,
      },
    );
  const runAgent = (isHeld = true) =>
    new InterruptedRestores(
      { agent: "one", dataFolder: "/agent" },
      {
        ...{ disk, store: world.author.store, clock: world.clock, log: silentLogger },
        events: { write: async (all) => void messages.push(...all.map((it) => it.message)) },
        lock: async () => ({ isHeld, release() {} }),
      },
    ).poll();
  const read = (path: string) => disk.readEntry(path, 100).catch(() => undefined);
  const state = async () => ({
    data: await Promise.all(used.map(read)),
    isStopped: world.record("shop")?.stopped,
    isPlacing: await hasPlacement(disk, "/agent", "shop"),
    isRecorded: world.json<DataRecord>(keys.data("shop"))?.restoreId === "1",
  });
  /** Returns a disk whose changes fail if `fails` returns true for their number. */
  const failingDisk = (fails: (change: number) => boolean) => {
    let count = 0;
    const beforeChange = (_: string, at: readonly string[]) => {
      if (fails(count++)) throw fileError("ENOSPC", ...at);
    };
    return memoryTreeDisk(files, { wait: () => undefined, beforeChange });
  };
  /** Returns an author whose store goes away just before or after the restore's own write. */
  const losingStore = (when: "before" | "after", isBrief = false) => {
    const { store } = world.author;
    let isGone = false;
    const alive = () => (isGone ? Promise.reject(new Error("no leader")) : Promise.resolve());
    const lossy: Pick<Store, "read" | "readKeys" | "commit"> = {
      read: (prefixes) => alive().then(() => store.read(prefixes)),
      readKeys: (wanted) => alive().then(() => store.readKeys(wanted)),
      async commit(conditions, changes) {
        await alive();
        if (!JSON.stringify(changes).includes("restoreId"))
          return store.commit(conditions, changes);
        if (when === "after") await store.commit(conditions, changes);
        isGone = !isBrief;
        throw new Error("no leader");
      },
    };
    return { ...world.author, store: lossy as Store };
  };
  return {
    world,
    files,
    volume,
    messages,
    read,
    restore,
    runAgent,
    state,
    failingDisk,
    losingStore,
  };
}

const asBefore = { data: oldData, isStopped: false, isPlacing: false, isRecorded: false };
const restored = { data: newData, isStopped: false, isPlacing: false, isRecorded: true };

describe.skipIf(process.platform === "win32")("replacing kept data", () => {
  test("rescues the old files on their own file systems, and records the result", async () => {
    const { world, read, restore, state } = startSite();
    const { failure, rescued, started } = await restore();
    expect([failure, started.length, await state()]).toEqual([undefined, 1, restored]);
    const [onVolume = "", onDisk = ""] = rescued;
    expect(onVolume).toMatch(/^\/agent\/kept\/shop\/uploads\/\.portal,rescued/);
    const saved = [`${onDisk}/db+/db`, `${onVolume}/uploads/a`, `${onDisk}/in-release,1/db`];
    expect(await Promise.all(saved.map(read))).toEqual(oldData);
    expect(world.json(keys.data("shop"))).toMatchObject({
      paths: ["db", "uploads"],
      volumes: ["/agent/kept/shop/uploads"],
    });
  });

  test("wins over a replaced link whose kept entry is missing", async () => {
    const { files, restore, state } = startSite();
    for (const path of ["db+/db", "db+"]) files.remove(`/agent/kept/shop/${path}`);
    await restore();
    expect(await state()).toEqual(restored);
  });

  test("lets the app run as before if any one change of the disk fails", async () => {
    let failures = 0;
    for (let at = 0, hasFailed = true; hasFailed; at++) {
      const { restore, runAgent, state, failingDisk } = startSite();
      hasFailed = false;
      const disk = failingDisk((change) => {
        hasFailed ||= change === at;
        return change === at;
      });
      const result = await restore({ disk }).catch((error) => {
        expect(error.hint).toContain("the agent starts it");
        return runAgent();
      });
      if (result?.failure) {
        expect(result.failure.hint).toBe("free space, and repeat the command");
        failures++;
      }
      expect(await state(), `change ${at}`).toEqual(result?.failure ? asBefore : restored);
    }
    expect(failures).toBeGreaterThan(30);
  });

  test("is settled by the agent, wherever the command dies", async () => {
    const outcomes = new Set<boolean>();
    for (let at = 0, hasDied = true; hasDied; at++) {
      const { restore, runAgent, state, failingDisk, files } = startSite();
      hasDied = false;
      const disk = failingDisk((change) => {
        hasDied = change >= at;
        return hasDied;
      });
      await restore({ disk }).catch((error) => expect(error).toBeInstanceOf(OperationError));
      await runAgent();
      const found = await state();
      expect(found, `change ${at}`).toEqual(found.isRecorded ? restored : asBefore);
      expect(files.list("/agent/kept/shop")).toEqual(["db+", "uploads"]);
      if (hasDied) outcomes.add(found.isRecorded);
    }
    expect(outcomes.size).toBe(2);
  });

  test.each([
    ["succeeds", async () => {}],
    ["is undone", () => Promise.reject(new Error("the restore has failed"))],
  ])("survives an unmount at any point of a restore that %s", async (_, beforeCommit) => {
    for (let call = 1; ; call++) {
      const { world, files, volume, restore, runAgent, state } = startSite();
      let callsLeft = 0;
      const wait = () => void (--callsLeft === 0 && files.unmount(volume));
      const disk = memoryTreeDisk(files, { wait, beforeChange() {} });
      // The countdown starts with the first check, which follows the staging.
      const check = vi.fn().mockImplementationOnce(() => {
        callsLeft = call;
      });
      await restore({ disk, check, beforeCommit }).catch((error) =>
        expect(error.hint).toContain("the agent starts it"),
      );
      if (callsLeft > 0) return expect(call).toBeGreaterThan(50);
      files.mount(uploads, volume);
      await runAgent();
      const found = await state();
      expect(found, `call ${call}`).toEqual(found.isRecorded ? restored : asBefore);
      if (found.isRecorded)
        expect(world.json(keys.data("shop")), `call ${call}`).toMatchObject({ volumes: [uploads] });
    }
  });

  test.each([
    ["before", asBefore, "repeat `sudo portal data restore shop`"],
    ["after", restored, "It has the restored data"],
  ] as const)("follows the store if that goes away %s the commit", async (when, result, text) => {
    const { restore, runAgent, state, losingStore, messages } = startSite();
    await expect(restore({ author: losingStore(when) })).rejects.toThrow("may still be stopped");
    await runAgent(false);
    expect(await state()).toMatchObject({ isStopped: true, isPlacing: true });
    await runAgent();
    expect([await state(), messages.at(-1)]).toEqual([result, expect.stringContaining(text)]);
  });

  test("is not disturbed by the agent's pruning of its new rescue directory", async () => {
    const { files, restore, state } = startSite();
    const real = memoryTreeDisk(files);
    // The agent lists the empty directory, and acts on that after the restore has filled it.
    const list = async (path: string) => (path === "/agent/rescued/shop" ? [] : real.list(path));
    const rename = async (from: string, to: string) => {
      await pruneRescued({ ...real, list }, "/agent", 0);
      await real.rename(from, to);
    };
    expect((await restore({ disk: { ...real, rename } })).failure).toBeUndefined();
    expect(await state()).toEqual(restored);
  });

  test("succeeds if only the reply to its commit is lost", async () => {
    const { restore, state, losingStore } = startSite();
    expect((await restore({ author: losingStore("after", true) })).failure).toBeUndefined();
    expect(await state()).toEqual(restored);
  });

  test("starts the app again after a stop that fails or is interrupted", async () => {
    for (const isInterrupted of [false, true]) {
      const { world, restore, state } = startSite();
      const controller = new AbortController();
      const stop = async () => {
        await stopWorker(world.author, "shop", true);
        if (!isInterrupted) throw new OperationError("shop has not stopped after 55 s");
        world.settle();
        controller.abort();
      };
      const { failure } = await restore({ stop, signal: controller.signal });
      expect(failure?.message).toMatch(isInterrupted ? "was interrupted" : "has not stopped");
      expect(failure instanceof InterruptedError).toBe(isInterrupted);
      expect(await state()).toEqual(asBefore);
    }
  });

  test("is undone if the app is started while its files move", async () => {
    const { world, restore, state } = startSite();
    const beforeCommit = async () => void (await stopWorker(world.author, "shop", false));
    expect((await restore({ beforeCommit })).failure?.message).toContain("was changed");
    expect(await state()).toEqual(asBefore);
  });

  test("leaves an app stopped that its owner has stopped", async () => {
    const { world, restore, state } = startSite();
    await stopWorker(world.author, "shop", true);
    world.settle();
    expect((await restore()).started).toEqual([]);
    expect(await state()).toEqual({ ...restored, isStopped: true });
  });
});
