// A small ext4 file system on a loop device, which a test can freeze so that every write to it hangs.

import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, mkdtempSync, rmSync, truncateSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

export interface FreezableDisk {
  readonly folder: string;
  freeze(): Promise<void>;
  thaw(): Promise<void>;
  remove(): Promise<void>;
}

/** Returns undefined if this process cannot mount a file system, which requires Linux and root. */
export function mountFreezableDisk(): FreezableDisk | undefined {
  const root = mkdtempSync(join(tmpdir(), "portal-freezable-"));
  const [image, folder] = [join(root, "image"), join(root, "disk")];
  const run = (...words: [string, ...string[]]) => spawnSync(words[0], words.slice(1)).status === 0;
  mkdirSync(folder);
  if (process.getuid?.() === 0) {
    writeFileSync(image, "");
    truncateSync(image, 1024 ** 3);
  }
  if (!run("mkfs.ext4", "-q", image) || !run("mount", "-o", "loop", image, folder)) {
    rmSync(root, { recursive: true });
    return undefined;
  }
  let thaw = async () => {};
  return {
    folder,
    async freeze() {
      // A process that writes to a frozen disk cannot be killed. This shell therefore thaws the disk
      // when its input closes, even if the test has been killed.
      const script = 'trap "" TERM INT; fsfreeze -f "$0" && echo && read _; fsfreeze -u "$0"';
      const shell = spawn("sh", ["-c", script, folder], { detached: true });
      const exited = once(shell, "exit");
      thaw = async () => {
        shell.stdin.end();
        await exited;
      };
      await once(shell.stdout, "data");
    },
    thaw: () => thaw(),
    async remove() {
      await thaw();
      run("umount", "-l", folder);
      rmSync(root, { recursive: true });
    },
  };
}
