import { expect, test } from "vitest";
import { MemoryDisk } from "../testing/memory-disk.ts";
import { type Clock, systemClock } from "../time/clock.ts";
import { withSharingRetries } from "./sharing-retries.ts";
import { readTextFile, writeTextFile } from "./text-file.ts";

async function withOpenFile() {
  const disk = new MemoryDisk(1);
  await disk.makeFolder("/d");
  for (const name of ["a", "b"]) await writeTextFile(disk, `/d/${name}`, name);
  return { disk, file: await disk.open("/d/a", "read") };
}

/** A clock on which every pause passes at once, after `onPause`. */
function hurriedClock(onPause = () => {}): Clock {
  let nowMs = 0;
  return {
    now: () => nowMs,
    wallNow: () => nowMs,
    setTimer(delayMs, callback) {
      nowMs += 100 * delayMs;
      onPause();
      return systemClock.setTimer(0, callback);
    },
  };
}

test("the simulated disk enforces Windows' rules for open files", async () => {
  const { disk, file } = await withOpenFile();
  const refused = { code: "EPERM" };
  await expect(disk.rename("/d/b", "/d/a")).rejects.toMatchObject(refused);
  await expect(disk.rename("/d", "/e")).rejects.toMatchObject(refused);
  await disk.rename("/d/a", "/d/c");
  await disk.remove("/d/c");
  await expect(disk.open("/d/c", "create-exclusive")).rejects.toMatchObject(refused);
  await expect(disk.remove("/d")).rejects.toMatchObject(refused);
  await file.close();
  await disk.rename("/d/b", "/d/c");
  await disk.rename("/d", "/e");
  expect(await readTextFile(disk, "/e/c")).toBe("b");
});

test("a rename waits for a reader, and later readers wait for the rename", async () => {
  const { disk, file } = await withOpenFile();
  const patient = withSharingRetries(
    disk,
    hurriedClock(() => void file.close()),
  );
  const renamed = patient.rename("/d/b", "/d/a");
  const later = await patient.open("/d/a", "read");
  await renamed;
  const buffer = Buffer.alloc(1);
  await later.read(buffer, 0);
  expect(buffer.toString()).toBe("b");
});

test("the system's error is reported if the file stays open, and other errors at once", async () => {
  const { disk } = await withOpenFile();
  const clock = hurriedClock();
  const patient = withSharingRetries(disk, clock);
  await expect(patient.rename("/d/none", "/d/b")).rejects.toMatchObject({ code: "ENOENT" });
  expect(clock.now()).toBe(0);
  await expect(patient.rename("/d/b", "/d/a")).rejects.toMatchObject({ code: "EPERM" });
});
