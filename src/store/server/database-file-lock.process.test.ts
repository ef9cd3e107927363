// Checks the lock on member/snap/db from the side of a tool that opens the file with bbolt.
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, expect, onTestFinished, test } from "vitest";
import { startPortal } from "../../../test/support/servers.mjs";
import { silentLogger } from "../../base/log/logger.ts";
import { systemDisk } from "../../io/disk/disk.ts";
import { Portal } from "../../portal.ts";
import { writeDatabase, writeLog } from "../member/snapshot/testing/etcd-directory.ts";
import { DatabaseFileLock } from "./database-file-lock.ts";

function newDirectory() {
  const dataDir = mkdtempSync(join(tmpdir(), "portal-file-lock-"));
  onTestFinished(() => rmSync(dataDir, { recursive: true, force: true }));
  return { dataDir, path: join(dataDir, "member/snap/db") };
}

/** bbolt takes a shared lock for a read-only open. */
function isLocked(path: string): boolean {
  return spawnSync("flock", ["-s", "-n", path, "true"]).status === 1;
}

/** Starts a program that holds a lock until its input ends. */
async function hold(...command: string[]) {
  const holder = spawn(command[0] as string, command.slice(1));
  onTestFinished(() => void holder.stdin.end());
  await once(holder.stdout, "data");
  return holder;
}

describe.runIf(process.platform === "linux")("member/snap/db", () => {
  test("is locked from the first start until the member dies or stops", async () => {
    const { dataDir, path } = newDirectory();
    const server = await startPortal({ dataDir });
    expect(isLocked(path)).toBe(true);
    await server.kill();
    expect(isLocked(path)).toBe(false);
    const portal = await Portal.start({ dataDir });
    expect(isLocked(path)).toBe(true);
    await portal.close();
    expect(isLocked(path)).toBe(false);
  });

  test("is still locked after a takeover has replaced it", async () => {
    const { dataDir, path } = newDirectory();
    await writeLog(join(dataDir, "member/wal/0000000000000000-0000000000000000.wal"));
    await writeDatabase(join(dataDir, "member"), 3);
    await using _ = await Portal.start({ dataDir });
    expect([isLocked(path), isLocked(`${path}.adopted`)]).toEqual([true, false]);
  });

  test.each([false, true])("makes a start wait for a tool (bbolt file: %s)", async (isBbolt) => {
    const { dataDir, path } = newDirectory();
    await (await Portal.start({ dataDir, flags: { "bbolt-on-stop": `${isBbolt}` } })).close();
    const tool = await hold("flock", "-s", path, "sh", "-c", "echo held; cat");
    const lock = new DatabaseFileLock(dataDir, systemDisk);
    const onWait = (warn: () => void) => Object.assign(Object.create(silentLogger), { warn });
    const stop = new AbortController();
    const aborted = lock.acquire(
      onWait(() => stop.abort(new Error("stopped"))),
      stop.signal,
    );
    await expect(aborted).rejects.toThrow("stopped");
    await lock.acquire(
      onWait(() => tool.stdin.end()),
      undefined,
    );
    expect(isLocked(path)).toBe(true);
    lock.release();
  });
});

describe.runIf(process.geteuid?.() === 0 && process.platform === "linux")("the lock's name", () => {
  async function bindName(dataDir: string, uid: number) {
    const { dev, ino } = statSync(dataDir);
    const listen = `process.setuid(${uid}); process.stdin.on("end", process.exit).resume();
      net.createServer().listen("\\0portal-data-${dev}-${ino}", () => console.log("held"))`;
    await hold(process.execPath, "-e", listen);
  }

  test("does not let another user block a start", async () => {
    const { dataDir } = newDirectory();
    await bindName(dataDir, 65534);
    await using _ = await Portal.start({ dataDir });
    await expect(Portal.start({ dataDir, name: "other" })).rejects.toThrow(
      "another process is using it",
    );
  });

  test("keeps a start out if the directory's owner holds it, as release 0.1.0 does", async () => {
    const { dataDir } = newDirectory();
    await bindName(dataDir, 0);
    await expect(Portal.start({ dataDir })).rejects.toMatchObject({
      reason: "failedPrecondition",
      message: expect.stringContaining("another process is using it"),
    });
  });
});
