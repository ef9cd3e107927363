import { randomBytes } from "node:crypto";
import { chmodSync, mkdirSync, mkdtempSync, rmSync, symlinkSync, utimesSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, expect, test } from "vitest";
import { type PackOptions, packDirectory } from "./pack-directory.ts";
import { readTree, writeTree } from "./testing/archives.ts";
import { unpackArchive } from "./unpack-archive.ts";

const limits = { maxPackedBytes: 2 ** 20, maxUnpackedBytes: 2 ** 22, maxEntries: 300 };

let parent: string;
let app: string;
beforeEach(() => {
  parent = mkdtempSync(join(tmpdir(), "portal-pack-"));
  app = join(parent, "app");
});
afterEach(() => rmSync(parent, { recursive: true, force: true }));

async function roundTrip(options: Partial<PackOptions> = {}): Promise<Record<string, string>> {
  const copy = join(parent, "copy");
  await unpackArchive([await packDirectory(app, { ...limits, ...options })], copy, limits);
  return readTree(copy);
}

test("a tree survives packing and unpacking", async () => {
  const long = `${"d".repeat(200)}/${"ü".repeat(90)}`;
  writeTree(app, { run: "x", empty: "", "@a b/1": "y", [long]: "z", big: randomBytes(300_000) });
  chmodSync(join(app, "run"), 0o700);
  mkdirSync(join(app, "nothing"));
  symlinkSync(`../${long}`, join(app, "@a b/link"));
  expect(await roundTrip()).toEqual(readTree(app));
});

test("the archive ignores times, other mode bits and the directory's own path", async () => {
  const other = join(parent, "other");
  writeTree(app, { a: "1", "b/c": "2" });
  writeTree(other, { "b/c": "2", a: "1" });
  utimesSync(join(other, "a"), 1, 1);
  chmodSync(join(other, "a"), 0o600);
  symlinkSync(other, join(parent, "current"));
  const archive = await packDirectory(app, limits);
  expect(await packDirectory(join(parent, "current"), limits)).toEqual(archive);
  chmodSync(join(other, "a"), 0o700);
  expect(await packDirectory(other, limits)).not.toEqual(archive);
});

test("omits excluded names and paths", async () => {
  const paths = ["a.log", "alog", "test/x", "lib/test", "lib/.env", "src/a.map", "src/b/c.map"];
  writeTree(app, Object.fromEntries(paths.map((path) => [path, ""])));
  const tree = await roundTrip({ exclude: ["*.log", "./test/", ".env", "src/**/*.map"] });
  expect(Object.keys(tree).sort()).toEqual(["alog", "lib", "lib/test", "src", "src/b"]);
});

test("makes an absolute link inside the directory relative, and refuses one to the outside", async () => {
  writeTree(app, { "lib/a": "", "bin/b": "" });
  symlinkSync(join(app, "lib/a"), join(app, "bin/a"));
  expect(await roundTrip()).toMatchObject({ "bin/a": "-> ../lib/a" });
  symlinkSync(`${app}-sibling`, join(app, "linked"));
  await expect(packDirectory(app, limits)).rejects.toThrow(/"linked" points to .* outside/);
});

test.each([
  [{ maxPackedBytes: 1000 }, "larger than 1000 bytes when packed"],
  [{ maxUnpackedBytes: 1000 }, "larger than 1000 bytes when unpacked"],
  [{ maxEntries: 1 }, "more than 1 files"],
])("enforces %o", async (limit, message) => {
  writeTree(app, { a: randomBytes(900_000), b: "" });
  await expect(packDirectory(app, { ...limits, ...limit })).rejects.toThrow(message);
});
