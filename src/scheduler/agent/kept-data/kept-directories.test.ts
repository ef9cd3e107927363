import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test, vi } from "vitest";
import { silentLogger } from "../../../base/log/logger.ts";
import { writeTree } from "../../../io/archive/testing/archives.ts";
import { systemClock } from "../../../io/time/clock.ts";
import { AppWorld } from "../../planner/testing/app-world.ts";
import { KeptDirectories } from "./kept-directories.ts";
import { realReleaseSystem } from "./release-system.ts";

test.skipIf(process.platform === "win32").each([
  [{}, "omit the rest by adding /notes to `exclude` in portal.yaml"],
  [undefined, "omit the rest with --exclude /notes"],
])("ignored files get the remedy for the worker (processes: %j)", async (processes, remedy) => {
  const root = mkdtempSync(join(tmpdir(), "portal-kept-"));
  onTestFinished(() => rmSync(root, { recursive: true, force: true }));
  writeTree(root, { "kept/shop/notes/a": "", "release/notes/b": "", "trash/.keep": "" });
  const world = new AppWorld();
  await world.deploy(1, { processes });
  const write = vi.fn(async () => {});
  const kept = new KeptDirectories(
    { dataFolder: root, agent: "a", identity: "1" },
    {
      ...realReleaseSystem,
      store: world.author.store,
      clock: systemClock,
      log: silentLogger,
      events: { write },
    },
  );
  const [path, trash] = [join(root, "release"), join(root, "trash")];
  const release = { path, installedAt: Date.now() + 60_000, isInUse: true, carried: new Map() };
  await kept.link("shop", ["notes"], release, {
    sources: async () => [],
    users: [],
    trash,
    pause: vi.fn(),
  });
  expect(write.mock.calls).toMatchObject([[[{ message: expect.stringContaining(remedy) }]]]);
});
