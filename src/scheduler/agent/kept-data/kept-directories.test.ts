import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, expect, onTestFinished, test, vi } from "vitest";
import { silentLogger } from "../../../base/log/logger.ts";
import { writeTree } from "../../../io/archive/testing/archives.ts";
import { systemClock } from "../../../io/time/clock.ts";
import { AppWorld } from "../../planner/testing/app-world.ts";
import type { KeepTypes } from "../../shared/model/kept-data.ts";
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

describe.skipIf(process.platform === "win32")("the type of a kept path", () => {
  async function open(files: Record<string, string> = {}) {
    const root = mkdtempSync(join(tmpdir(), "portal-kept-"));
    onTestFinished(() => rmSync(root, { recursive: true, force: true }));
    writeTree(root, { "old/code": "", "new/code": "", ...files });
    const world = new AppWorld();
    await world.deploy(1, { processes: {} });
    const messages: string[] = [];
    const write = async (events: readonly { message: string }[]) =>
      void messages.push(...events.map(({ message }) => message));
    const { store } = world.author;
    const kept = new KeptDirectories(
      { dataFolder: root, agent: "a", identity: "1" },
      { ...realReleaseSystem, store, clock: systemClock, log: silentLogger, events: { write } },
    );
    const releaseOf = (name: string) => ({
      ...{ path: join(root, name), installedAt: Date.now() + 60_000 },
      ...{ isInUse: true, carried: new Map() },
    });
    const link = (name: string, path: string, types?: KeepTypes, pause = async () => {}) =>
      kept.link("shop", [path], releaseOf(name), {
        ...{ users: [], trash: mkdtempSync(join(root, "trash")), pause, types },
        sources: async () => [releaseOf("old")],
      });
    return { messages, link, at: (path: string) => join(root, path) };
  }

  test.each([
    ["htpasswd", "as a new, empty directory", "`{ file: htpasswd }`"],
    ["a.db", "as a file", "`{ directory: a.db }`"],
  ])("is guessed for %s, and announced once", async (path, type, remedy) => {
    const { link, messages } = await open();
    for (const release of ["old", "new"]) await link(release, path);
    expect(messages).toEqual([expect.stringContaining(`keeps ${path} ${type}`)]);
    expect(messages[0]).toContain(remedy);
  });

  test("follows its declaration", async () => {
    const { link, messages, at } = await open();
    await link("old", "htpasswd", { files: ["htpasswd"] });
    await link("old", "a.db", { directories: ["a.db"] });
    for (const path of ["old/htpasswd", "old/a.db/part"]) writeFileSync(at(path), "data");
    for (const path of ["htpasswd+/htpasswd", "a.db/part"])
      expect(readFileSync(at(`kept/shop/${path}`), "utf8")).toBe("data");
    expect(messages).toEqual([]);
  });

  test("changes in all releases while the path is empty", async () => {
    const { link, at } = await open();
    await link("old", "htpasswd");
    await link("new", "htpasswd", { files: ["htpasswd"] });
    writeFileSync(at("new/htpasswd"), "ann");
    expect(readFileSync(at("old/htpasswd"), "utf8")).toBe("ann");
  });

  test.each(["before", "while"])("stays if the program writes %s it stops", async (when) => {
    const { link, messages, at } = await open();
    await link("old", "users");
    const write = async () => writeFileSync(at("old/users/ann"), "ann");
    if (when === "before") await write();
    await link("new", "users", { files: ["users"] }, write);
    expect(readFileSync(at("new/users/ann"), "utf8")).toBe("ann");
    expect(messages.at(-1)).toContain("keeps users as a directory, although");
  });

  test("must not contradict the files that it would take over", async () => {
    const { link } = await open({ "old/users/ann": "" });
    await expect(link("new", "users", { files: ["users"] })).rejects.toThrow("is a directory");
  });
});
