// Tests `portal revert --from` with snapshots, archives and chains of backups.

import { randomBytes } from "node:crypto";
import { readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { expect, test } from "vitest";
import { startStore } from "./testing/start-store.ts";
import { numberedKeys } from "./testing/store-commands.ts";

const onDisk = { isOnDisk: true };

test("undoes a compacted revision from a chain, and keeps later writes", async () => {
  const { client, run, putAll, contents, compact, folder } = await startStore({}, onDisk);
  const backups = join(folder, "backups");
  await putAll({ "p/a": "full", "p/b": "full", "p/c": "full", "p/gone": "full" });
  await run("backup", backups);
  await client.delete("p/gone");
  await putAll({ "p/b": "increment", "p/\xff": "\0" });
  await client.put("p/leased", "x", { ttlMs: 600_000 });
  const revision = String((await client.delete({ prefix: "p/" })).revision);
  const command = ["revert", revision, "--from", backups, "--yes"];
  expect((await run(...command)).err).toContain(
    "the store still has this revision, so omit --from",
  );
  await run("backup", backups);
  // This full backup has the revision, but not the state before it.
  await client.kv.compact(Number(revision), { physical: true });
  await run("backup", "full", backups);
  await putAll({ "p/c": "later" });
  await compact();
  const { code, out } = await run(...command);
  expect([code, out]).toEqual([0, expect.stringContaining("skip p/c: changed since")]);
  expect(await contents("p/")).toEqual({
    "p/a": "full",
    "p/b": "increment",
    "p/c": "later",
    "p/leased": "x",
    "p/\xff": "\0",
  });
  expect((await client.get("p/leased"))?.lease).not.toBe(0n);
});

test("a time selects the last backup before it", async () => {
  const { client, run, putAll, contents, compact, folder } = await startStore({}, onDisk);
  const backups = join(folder, "backups");
  await run("backup", backups);
  await putAll({ "p/a": "1", "p/b": "1" });
  await run("backup", backups);
  const time = new Date();
  await expect.poll(() => Date.now()).toBeGreaterThan(time.getTime());
  await client.delete("p/a");
  await putAll({ "p/b": "2", "p/c": "2" });
  await run("backup", backups);
  await compact();
  await run(
    "revert",
    "--prefix=p/",
    `--to=${time.toISOString()}`,
    `--from=${backups}`,
    "--deleted-only",
    "-y",
  );
  expect(await contents("p/")).toEqual({ "p/a": "1", "p/b": "2", "p/c": "2" });
});

test.each([[[]], [["--archive"]]])("reads the file of `snapshot save` %j", async (flags) => {
  const { client, run, putAll, contents, compact, folder } = await startStore({}, onDisk);
  const file = join(folder, "saved.db");
  const keys = numberedKeys("p/", 300);
  await putAll(keys);
  for (let at = 0; at < 8; at++) {
    keys[`p/big${at}`] = String(at).repeat(700_000);
    await client.put(`p/big${at}`, keys[`p/big${at}`] as string);
  }
  const { revision } = await client.put("p/1000", "saved");
  await run("snapshot", "save", file, ...flags);
  await client.delete({ prefix: "p/" });
  await compact();
  const command = ["revert", "--prefix", "p/", "--from", file, "--yes"];
  expect((await run(...command, "--to", String(revision + 1))).err).toMatch(
    /no backup has revision[\s\S]*pass an earlier one/,
  );
  expect((await run(...command, "--to", String(revision - 1))).code).toBe(0);
  expect(JSON.stringify(await contents("p/")) === JSON.stringify(keys)).toBe(true);
  expect((await run(...command)).out).toContain("change p/1000: value 0 -> saved");

  const bytes = await readFile(file);
  bytes[bytes.indexOf("3333333333") + 5] = 0x34;
  await writeFile(file, bytes);
  await client.delete("p/big3");
  expect((await run(...command)).code).toBe(1);
  expect(await client.get("p/big3")).toBeUndefined();
});

test("refuses the backups of another cluster, even one with the same IDs, unless it is told", async () => {
  const source = await startStore({}, onDisk);
  const file = join(source.folder, "saved.db");
  await source.putAll({ "p/a": "theirs", "p/b": "theirs" });
  await source.client.put("p/leased", "x", { ttlMs: 600_000 });
  await source.run("snapshot", "save", file);
  const command = ["revert", "--prefix", "p/", "--from", file, "--yes"];

  const other = await startStore({ "initial-cluster-token": "other" });
  await other.putAll({ "p/a": "ours" });
  expect((await other.run(...command)).err).toContain("none of this cluster's members");
  const twin = await startStore();
  await twin.putAll({ "p/a": "ours" });
  expect((await twin.run(...command)).err).toContain("it has revision 3, but the store is at 2");
  await twin.compact();
  await twin.compact();
  expect((await twin.run(...command)).err).toContain('"p/a" differs at revision 3');
  expect(await twin.contents("p/")).toEqual({ "p/a": "ours" });

  expect((await other.run(...command, "--other-cluster")).out).toContain("skip p/leased");
  expect(await other.contents()).toEqual({ "p/a": "theirs", "p/b": "theirs" });
});

test("names the remedy if the latest backup was made after the deletion", async () => {
  const { client, run, putAll, contents, folder } = await startStore({}, onDisk);
  const backups = join(folder, "backups");
  const before = await putAll({ "p/a": "1" });
  await run("backup", backups);
  const { revision } = await client.delete("p/a");
  await run("backup", backups);
  const command = ["revert", "--prefix=p/", "--deleted-only", `--from=${backups}`, "--yes"];
  const { code, err } = await run(...command);
  expect(code).toBe(0);
  expect(err).toMatch(new RegExp(`revision ${revision}\\b.*earlier revision or time in --to`));
  expect(await run(...command, `--to=${before}`)).toMatchObject({ code: 0, err: "" });
  expect(await contents()).toEqual({ "p/a": "1" });
});

test("advises a snapshot before the compaction that a full store needs", async () => {
  const flags = { "quota-backend-bytes": "300000", "compact-when-full": "false" };
  const { client, run, putAll, contents, folder } = await startStore(flags, onDisk);
  await putAll({ "p/a": "1" });
  const { revision } = await client.delete("p/a");
  let last = revision;
  await expect(async () => {
    for (let count = 0; count < 100; count++)
      last = (await client.put("filler", randomBytes(100_000))).revision;
  }).rejects.toMatchObject({ reason: "noSpace" });
  const command = ["revert", String(revision), "--yes"];
  const { code, err } = await run(...command);
  expect([code, err]).toEqual([1, expect.stringMatching(/Hint: first run `portal snapshot save/)]);
  const snapshot = join(folder, "saved.db");
  await run("snapshot", "save", snapshot);
  await client.kv.compact(last, { physical: true });
  await run("defrag");
  await run("alarm", "disarm");
  expect((await run(...command, "--from", snapshot)).code).toBe(0);
  expect(await contents("p/")).toEqual({ "p/a": "1" });
});
