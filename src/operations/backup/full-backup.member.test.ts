import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, test } from "vitest";
import { runCommandLine } from "../../cli/cli.ts";
import { testIo } from "../../cli/testing/test-io.ts";
import { op } from "../../client/kv/operation.ts";
import { systemDisk } from "../../io/disk/disk.ts";
import { Portal } from "../../portal.ts";
import { lastChanges, readFullBackup } from "./full-backup.ts";

test("samples include a written key even if the latest changes are deletions", async () => {
  const folder = await mkdtemp(join(tmpdir(), "full-backup-"));
  const portal = await Portal.start({ dataDir: join(folder, "data") });
  try {
    await portal.client.put("stays", "here");
    const puts = Array.from({ length: 40 }, (_, i) => op.put(`gone/${i}`, "x"));
    await portal.client
      .txn()
      .do(...puts)
      .commit();
    await portal.client.delete({ prefix: "gone/" });
    const path = join(folder, "full.db");
    const { io, err } = testIo();
    await runCommandLine(["snapshot", "save", path, `--endpoints=${portal.endpoints}`], io);
    expect(err()).toBe("");
    const { revision } = await readFullBackup(systemDisk, path, { verify: true });
    const samples = await lastChanges(systemDisk, path, revision);
    expect(samples.map(({ key, value }) => [String(key), value && String(value)])).toContainEqual([
      "stays",
      "here",
    ]);
    expect(samples.length).toBeLessThanOrEqual(8);
  } finally {
    await portal.close();
    await rm(folder, { recursive: true, force: true });
  }
});
