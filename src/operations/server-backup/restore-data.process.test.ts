// Tests which backups a restore accepts. A list of tags takes the place of restic.

import { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, expect, onTestFinished, test } from "vitest";
import { systemClock } from "../../io/time/clock.ts";
import { stopWorker } from "../../scheduler/control/worker-changes.ts";
import { keys } from "../../scheduler/model/keys.ts";
import { PlanWorld } from "../../scheduler/planner/testing/plan-world.ts";
import { MemoryHost } from "../setup/testing/memory-host.ts";
import { backUpServer, backUpWithoutStore } from "./back-up-server.ts";
import type { Repository, Snapshot, Writer } from "./repository.ts";
import { restoreData } from "./restore-data.ts";
import { serverFiles } from "./server-files.ts";

/** Runs shop on the server one, beside the empty server two. */
function startSite(backupCommand?: string) {
  const folder = mkdtempSync(join(tmpdir(), "portal-restore-data-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const world = new PlanWorld(systemClock);
  const author = { ...world.author, store: world.store.client() };
  const files = serverFiles(folder);
  const server = (agent: string) => ({ agent, identity: agent, cluster: "c", files });
  const snapshots: Snapshot[] = [];
  const seen = { restored: -1 };
  const repository = {
    list: async () => snapshots,
    read: async () => "[]",
    write: async () => "",
    async save(words: readonly string[], writer: Writer) {
      const tags = [...writer.tags, ...words.flatMap((it) => /^--tag=(.*)/.exec(it)?.[1] ?? [])];
      const short_id = String(snapshots.length).padStart(8, "0");
      snapshots.push({ short_id, time: new Date().toISOString(), hostname: "", paths: [], tags });
      return { id: short_id, unread: [] };
    },
    async download(snapshot: Snapshot) {
      seen.restored = snapshots.indexOf(snapshot);
      mkdirSync(join(files.download, files.kept, "shop"), { recursive: true });
    },
  } as Partial<Repository> as Repository;
  const runInWorker = async () => ({ exitCode: 0, output: "INSERT;".repeat(2000), errors: "" });
  const common = { repository, settingsPaths: [], saveStore: undefined, warn() {}, runInWorker };
  const setStopped = async (names: string[], isStopped: boolean) => {
    for (const name of names) await stopWorker(author, name, isStopped);
    world.settle();
  };
  for (const name of ["one", "two"]) world.agent(name);
  world.put(keys.data("shop"), { agent: "one", identity: "one" });
  world.worker({ name: "shop", keep: ["data"], backupCommand });
  world.settle();
  mkdirSync(join(files.kept, "shop"), { recursive: true });
  const none = { host: new MemoryHost(), giveToApp: async () => {}, confirm: async () => {} };
  return {
    ...{ world, author, seen, setStopped },
    backUp: (agent = "one") => backUpServer(server(agent), { ...common, store: author.store }),
    backUpAlone: () => backUpWithoutStore(server("one"), common),
    restore: (to?: string) =>
      restoreData(
        { ...server("two"), worker: "shop", to },
        { author, repository, setStopped, ...none },
      ),
  };
}

describe.skipIf(process.platform !== "linux")("a restore", () => {
  const refusal = "which is online and may have newer writes";

  test("moves an app between live servers only with a backup from its present stop", async () => {
    const { world, author, setStopped, backUp, restore } = startSite();
    await backUp();
    await expect(restore()).rejects.toThrow(refusal);
    await stopWorker(author, "shop", true);
    // The process has not exited yet.
    await backUp();
    world.settle();
    await expect(restore()).rejects.toThrow(refusal);
    await backUp();
    for (const isStopped of [false, true]) {
      await setStopped(["shop"], isStopped);
      await expect(restore()).rejects.toThrow(refusal);
    }
    await backUp();
    await expect(restore("00000002")).rejects.toThrow(refusal);
    expect(await restore()).toEqual(["shop is stopped. `portal start --app shop` starts it"]);
    expect(world.json(keys.data("shop"))).toEqual({
      agent: "two",
      identity: "two",
      replaces: "one",
    });
  });

  test("does not trust a stop that the server's agent was not there to carry out", async () => {
    const { world, setStopped, backUp, restore } = startSite();
    await setStopped(["shop"], true);
    world.loseAgent("one");
    await backUp();
    world.agent("one");
    await expect(restore()).rejects.toThrow(refusal);
  });

  test("takes a backup without the store only from the server that has the data", async () => {
    const { world, seen, backUp, backUpAlone, restore } = startSite();
    await backUp();
    await backUpAlone();
    world.loseAgent("one");
    await restore();
    expect(seen.restored).toBe(1);
    await backUp("two");
    await backUpAlone();
    await restore();
    expect(seen.restored).toBe(2);
    await restore("00000003");
    expect(seen.restored).toBe(3);
  });

  test("of a destroyed app says how to deploy it", async () => {
    const { world, backUp, restore } = startSite();
    await backUp();
    world.store.commit([], [{ delete: keys.worker("shop") }, { delete: keys.data("shop") }]);
    world.settle();
    expect(await restore()).toEqual([expect.stringContaining("portal deploy --reuse-data")]);
  });
});

describe.skipIf(process.platform !== "linux")("a backup", () => {
  test("fails if the dump goes to the command's output", async () => {
    await expect(startSite("pg_dump").backUp()).rejects.toThrow("prints too much");
  });
});
