// Tests the detection of a format 1 member in another container. A helper process stands in for it
// by holding LMDB's lock.
import { execFile, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, mkdtempSync, readdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { expect, onTestFinished, test } from "vitest";
import { Portal } from "../../../portal.ts";

const portal = fileURLToPath(new URL("../../../../bin/portal", import.meta.url));
const container = ["-rnpf", "--kill-child", "--mount-proc"];
const canRun = spawnSync("unshare", [...container, "perl", "-e", "1"]).status === 0;
/** Perl program that takes a read lock with fcntl(F_SETLK). */
const holdLock = `$| = 1; open(F, "+>", $ARGV[0]); $lock = pack("x32"); fcntl(F, 6, $lock) or die; print "held"; <STDIN>`;

test.runIf(canRun)(
  "does not touch the data directory of an older member that is still running",
  async () => {
    const dataDir = mkdtempSync(join(tmpdir(), "portal-older-"));
    onTestFinished(() => rmSync(dataDir, { recursive: true }));
    const memberFolder = join(dataDir, "member");
    mkdirSync(memberFolder);
    const older = spawn("perl", ["-e", holdLock, join(memberFolder, "db-lock")]);
    onTestFinished(() => void older.kill());
    await once(older.stdout, "data");

    await expect(Portal.start({ dataDir })).rejects.toThrow("an older Portal is using it");
    const words = [...container, portal, "server", "--data-dir", dataDir];
    const started = promisify(execFile)("unshare", words, {
      timeout: 60_000,
      killSignal: "SIGKILL",
    });
    await expect(started).rejects.toThrow("an older Portal is using it");
    expect(readdirSync(memberFolder)).toEqual(["db-lock"]);

    older.stdin.end();
    await once(older, "exit");
    await (await Portal.start({ dataDir })).close();
  },
);
