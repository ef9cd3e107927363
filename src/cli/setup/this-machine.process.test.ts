import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { takeFlock } from "../../io/lock/flock.ts";
import { awaitLock } from "./this-machine.ts";

test.skipIf(process.platform !== "linux")(
  "a command names the lock's holder, and waits for it",
  async () => {
    const folder = mkdtempSync(join(tmpdir(), "portal-lock-"));
    onTestFinished(() => rmSync(folder, { recursive: true }));
    const path = join(folder, "lock");
    writeFileSync(path, "42");
    const holder = await takeFlock(path, "file");
    await expect(awaitLock(path, "A backup", -1)).rejects.toThrow("as process 42");
    const notes: string[] = [];
    await awaitLock(path, "A backup", 5, (text) => {
      notes.push(text);
      holder.release();
    });
    expect(notes).toEqual([expect.stringMatching(/process 42. Waiting for up to 5 minutes/)]);
    expect(readFileSync(path, "utf8")).toBe(String(process.pid));
  },
);
