import { mkdtempSync, readdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test, vi } from "vitest";
import { silentLogger } from "../../base/log/logger.ts";
import { writeTree } from "../../io/archive/testing/archives.ts";
import { systemDisk } from "../../io/disk/disk.ts";
import { systemClock } from "../../io/time/clock.ts";
import { MemoryStore } from "../store/testing/memory-store.ts";
import { KeptDirectories } from "./kept-directories.ts";
import { Releases } from "./releases.ts";

test("a release that is in use by another program does not keep the others on the disk", async () => {
  const root = mkdtempSync(join(tmpdir(), "portal-releases-"));
  writeTree(root, { "releases/a/1/file": "", "releases/b/1/file": "" });
  const store = new MemoryStore(systemClock).client();
  const common = {
    store,
    clock: systemClock,
    log: silentLogger,
    events: { write: async () => {} },
  };
  const kept = new KeptDirectories({ dataFolder: root, agent: "one", identity: "1" }, common);
  const releases = new Releases(root, { ...common, kept });
  const rename = vi.spyOn(systemDisk, "rename").mockRejectedValueOnce(new Error("EBUSY"));
  onTestFinished(() => {
    rename.mockRestore();
    releases.close();
    rmSync(root, { recursive: true, force: true });
  });
  await releases.prune();
  expect(readdirSync(join(root, "releases"))).toEqual(["a"]);
});
