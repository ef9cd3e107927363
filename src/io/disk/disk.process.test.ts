// Tests the real disk on a private file system, on machines that let a user mount one.
import { execFile, spawnSync } from "node:child_process";
import { tmpdir } from "node:os";
import { promisify } from "node:util";
import { expect, test } from "vitest";

const canMount = spawnSync("unshare", ["-rm", "mount", "-t", "tmpfs", "x", tmpdir()]).status === 0;
const built = new URL("../../../dist/src/io/disk/disk.js", import.meta.url).href;

test.runIf(canMount).each([
  ["ro", "EROFS"],
  ["nr_inodes=1", "ENOSPC"],
])("creating a directory on a file system mounted with %s fails with %s", async (option, code) => {
  // The module is loaded before the mount, which may hide it.
  const program = `
    const { systemDisk } = await import(${JSON.stringify(built)});
    const { execFileSync } = await import("node:child_process");
    const folder = ${JSON.stringify(tmpdir())};
    execFileSync("mount", ["-t", "tmpfs", "-o", "${option}", "x", folder]);
    await systemDisk.makeFolder(folder + "/a/b").catch((error) => console.log(error.code));`;
  const words = ["-rm", process.execPath, "--input-type=module", "-e", program];
  expect((await promisify(execFile)("unshare", words)).stdout).toBe(`${code}\n`);
});
