import { mkdtempSync, readdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test, vi } from "vitest";
import { silentLogger } from "../../base/log/logger.ts";
import { writeTree } from "../../io/archive/testing/archives.ts";
import { systemDisk } from "../../io/disk/disk.ts";
import { systemClock } from "../../io/time/clock.ts";
import { MemoryStore } from "../store/testing/memory-store.ts";
import { Releases } from "./releases.ts";

test("a release that is in use by another program does not keep the others on the disk", async () => {
  const root = mkdtempSync(join(tmpdir(), "portal-releases-"));
  writeTree(root, { "releases/a/1/file": "", "releases/b/1/file": "" });
  const store = new MemoryStore(systemClock).client();
  const releases = new Releases(root, { store, clock: systemClock, log: silentLogger });
  const rename = vi.spyOn(systemDisk, "rename").mockRejectedValueOnce(new Error("EBUSY"));
  onTestFinished(() => {
    rename.mockRestore();
    releases.close();
    rmSync(root, { recursive: true, force: true });
  });
  await releases.prune();
  expect(readdirSync(join(root, "releases"))).toEqual(["a"]);
});
