import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test, vi } from "vitest";
import { patience } from "../../base/testing/patience.ts";
import { systemDisk } from "../../io/disk/disk.ts";
import { ManualClock } from "../../io/testing/manual-clock.ts";
import { FileStore } from "./file-store.ts";

test("ignores files that it did not write", async () => {
  const folder = mkdtempSync(join(tmpdir(), "portal-store-"));
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  const store = new FileStore({ folder });
  await store.write("100%", "all");
  for (const name of ["100%.record", ".record", "a b.record", "é.record", "notes.txt"]) {
    writeFileSync(join(folder, "default", "default", name), "mine");
  }
  expect(await store.list()).toEqual(["100%"]);
});

test("expires records correctly when the wall clock jumps by days", async () => {
  const folder = mkdtempSync(join(tmpdir(), "portal-store-"));
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  const [store, other] = [new FileStore({ folder }), new FileStore({ folder })];
  const now = Date.now();
  const dayMs = 24 * 60 * 60 * 1_000;
  const wall = vi.spyOn(Date, "now").mockReturnValue(now);
  onTestFinished(() => wall.mockRestore());
  await store.write("long", "1", { ttlMs: 600_000 });
  wall.mockReturnValue(now + 5 * dayMs);
  expect((await other.read("long"))?.text).toBe("1");
  await store.write("short", "1", { ttlMs: 50 });
  wall.mockReturnValue(now - 5 * dayMs);
  await expect.poll(() => other.read("short"), patience).toBeUndefined();
  // Simulate a reboot, which changes the boot id.
  const path = join(folder, "default", "default", "long.record");
  const record = JSON.parse(readFileSync(path, "utf8"));
  writeFileSync(path, JSON.stringify({ ...record, machine: { ...record.machine, bootId: "" } }));
  expect((await store.read("long"))?.text).toBe("1");
  wall.mockReturnValue(now + dayMs);
  expect(await store.read("long")).toBeUndefined();
});

test("never hides a record that is written while its expired version is being removed", async () => {
  const folder = mkdtempSync(join(tmpdir(), "portal-store-"));
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  const clock = new ManualClock();
  const other = new FileStore({ folder }, { clock });
  const seen: unknown[] = [];
  const rename = async (from: string, to: string) => {
    await other.write("a", "new", { ttlMs: 10 });
    await systemDisk.rename(from, to);
    seen.push((await other.read("a"))?.text, await other.list());
  };
  const cleaner = new FileStore({ folder }, { clock, disk: { ...systemDisk, rename } });
  for (const end of [() => other.delete("a"), () => clock.advance(11)]) {
    await other.write("a", "old", { ttlMs: 1 });
    await clock.advance(2);
    await cleaner.read("a");
    expect(seen.splice(0)).toEqual(["new", ["a"]]);
    await other.write("a", "newer", { ttlMs: 10 });
    expect((await other.records()).map(({ text }) => text)).toEqual(["newer"]);
    await end();
    expect(await other.read("a")).toBeUndefined();
    expect(readdirSync(join(folder, "default", "default"))).toEqual([]);
  }
});

test("reports a file without a valid record as damaged", async () => {
  const folder = mkdtempSync(join(tmpdir(), "portal-store-"));
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  const store = new FileStore({ folder });
  await store.write("a", "1");
  writeFileSync(join(folder, "default", "default", "a.record"), "{}");
  await expect(store.read("a")).rejects.toThrow("a.record: it is damaged");
});
