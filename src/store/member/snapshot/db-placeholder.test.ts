// Tests when the placeholder at member/snap/db exists, and how readers of etcd's format treat it.

import { expect, test } from "vitest";
import { encodeUint64 } from "../../../base/bytes.ts";
import { MemoryDisk } from "../../../io/testing/memory-disk.ts";
import { systemClock as clock } from "../../../io/time/clock.ts";
import { BboltFile } from "../../storage/bbolt/bbolt-file.ts";
import { MemoryBackend } from "../../storage/memory-backend.ts";
import { confStateOf } from "../membership/conf-state.ts";
import { MemberWorld } from "../testing/member-world.ts";
import { buildDatabase } from "./build-database.ts";
import { ensurePlaceholder, isPlaceholder } from "./db-placeholder.ts";

const path = "/data/member/snap/db";

test("a first start that loses power at any step starts again, and has the placeholder before any entry", async () => {
  const steps: string[] = [];
  const first = new MemberWorld();
  first.disk.fault = (operation, file) => void steps.push(`${operation} ${file}`);
  await first.open();
  await first.put("a", "1");
  await first.close();
  const logCreated = steps.indexOf("rename /data/member/wal.tmp");
  const firstEntry = steps.findIndex((step, at) => at > logCreated && /^write .*\.wal$/.test(step));
  const renamed = steps.indexOf(`rename ${path}.tmp`);
  expect(steps.slice(renamed, firstEntry)).toContain("syncFolder /data/member/snap");

  const survivors = new Set<boolean>();
  for (let crashAt = 0; crashAt < firstEntry; crashAt++) {
    const world = new MemberWorld(crashAt);
    let step = 0;
    await new Promise<void>((resolve) => {
      world.disk.fault = () => {
        if (step++ !== crashAt) return undefined;
        resolve(world.crash());
        return new Error("power loss");
      };
      world.open().catch(() => {});
    });
    const hasPlaceholder = await isPlaceholder(world.disk, path);
    expect(await world.disk.exists(path)).toBe(hasPlaceholder);
    survivors.add(hasPlaceholder);

    await world.open();
    await world.put("a", "1");
    await world.crash();
    expect(await world.disk.list("/data/member/snap")).toEqual(["db"]);
    expect(await isPlaceholder(world.disk, path)).toBe(true);
  }
  expect(survivors.size).toBe(2);
});

test("a member starts when the placeholder cannot be written, and writes it at the next start", async () => {
  const world = new MemberWorld();
  world.disk.fault = (operation, file) =>
    operation === "write" && file.startsWith(path) ? new Error("no space") : undefined;
  await world.open();
  await world.put("a", "1");
  expect(await world.disk.list("/data/member/snap")).toEqual([]);
  world.disk.fault = () => undefined;
  await world.reopen();
  expect(await isPlaceholder(world.disk, path)).toBe(true);
  await world.close();
});

test("a copy of the placeholder alone does not start as an empty member", async () => {
  const world = new MemberWorld();
  await ensurePlaceholder(world.disk, "/data/member");
  await expect(world.open()).rejects.toThrow("placeholder, which holds no data");
  expect(await world.disk.list("/data/member")).toEqual(["snap"]);
});

test("the placeholder has an index but no freelist, and cannot be imported", async () => {
  const disk = new MemoryDisk(1);
  await ensurePlaceholder(disk, "/data/member");
  const file = await BboltFile.open({ disk, path });
  expect(await file.get("meta", Buffer.from("consistent_index"))).toEqual(encodeUint64(1));
  await expect(file.check()).rejects.toThrow("page 2");
  await file.close();
  const confState = confStateOf([]);
  const edit = { point: { index: 1, term: 1, confState }, members: [], bumpRevision: 0 };
  for (const purpose of [{}, { edit }]) {
    const dependencies = { disk, path, backend: new MemoryBackend(), clock, ...purpose };
    await expect(buildDatabase(dependencies)).rejects.toThrow("its row lease");
  }
});
