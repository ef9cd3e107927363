// Tests the archive code with Windows' capabilities, on any system.

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, expect, test, vi } from "vitest";
import { packDirectory } from "./pack-directory.ts";
import { readArchive } from "./read-archive.ts";
import { tarOf, writeTree } from "./testing/archives.ts";
import { unpackArchive } from "./unpack-archive.ts";

vi.mock("../platform/platform.ts", async () => ({
  platform: (await import("../platform/windows.ts")).windows,
}));
vi.mock("node:fs/promises", async (original) => ({
  ...(await original<object>()),
  symlink: () => Promise.reject(Object.assign(new Error("EPERM"), { code: "EPERM" })),
}));

const limits = { maxPackedBytes: 2 ** 20, maxUnpackedBytes: 2 ** 20, maxEntries: 10 };
const parent = mkdtempSync(join(tmpdir(), "portal-pack-"));
afterAll(() => rmSync(parent, { recursive: true, force: true }));

test("scripts and ELF files are packed as executable", async () => {
  const app = join(parent, "app");
  writeTree(app, { empty: "", program: "\x7fELF...", script: "#!/bin/sh\n", text: "# Title" });
  const executable: string[] = [];
  for await (const part of readArchive([await packDirectory(app, limits)], limits)) {
    if (part.type === "file" && part.isExecutable) executable.push(part.path);
  }
  expect(executable).toEqual(["program", "script"]);
});

test("a refused link names the remedy", async () => {
  const archive = tarOf([{ path: "link", type: "SymbolicLink", linkpath: "file" }]);
  await expect(unpackArchive([archive], join(parent, "copy"), limits)).rejects.toThrow(
    /"link".*Developer Mode/,
  );
});
