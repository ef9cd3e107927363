import {
  lchownSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  truncateSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { silentLogger } from "../../../base/log/logger.ts";
import { writeTree } from "../../../io/archive/testing/archives.ts";
import { systemClock } from "../../../io/time/clock.ts";
import { specOf } from "../../planner/testing/plan-world.ts";
import type { Site } from "../../shared/model/site.ts";
import { MemoryStore } from "../../shared/store/testing/memory-store.ts";
import { realReleaseSystem } from "../kept-data/release-system.ts";
import { assetsOf } from "./carried-assets.ts";
import { PublicFiles, publicNameOf } from "./public-files.ts";
import { ReleaseFiles } from "./release-files.ts";

const isWindows = process.platform === "win32";

function orderOf(site: Site = { static: { "/": "dist" } }, generation = 1, worker = "web") {
  return { worker, slot: "0", generation, spec: specOf({ name: worker, site }) };
}

function open(files: Record<string, string> = { "dist/index.html": "page" }) {
  const root = mkdtempSync(join(tmpdir(), "portal-public-"));
  onTestFinished(() => rmSync(root, { recursive: true }));
  const release = join(root, "release");
  writeTree(release, files);
  const store = new MemoryStore(systemClock).client();
  const dependencies = { ...realReleaseSystem, store, clock: systemClock, log: silentLogger };
  const copies = new PublicFiles(
    root,
    new ReleaseFiles(join(root, "releases"), dependencies),
    dependencies,
  );
  const publish = async (order = orderOf()) => {
    await copies.publish(order, release);
    return join(root, "public", publicNameOf(order) ?? "");
  };
  return { release, copies, publish, names: () => readdirSync(join(root, "public")).sort() };
}

test.skipIf(isWindows)(
  "copies the visible files to their URLs, for all users to read",
  async () => {
    const hidden = { "dist/.env": "", "dist/.git/config": "", "dist/.fallback.html": "" };
    const { publish } = open({
      ...hidden,
      "dist/.well-known/a": "",
      "dist/a.html": "a",
      "b/c": "",
    });
    const copy = await publish(
      orderOf({ static: { "/": "dist", "/x/": "b" }, fallback: "/a.html" }),
    );
    expect(readdirSync(copy, { recursive: true }).sort().join(" ")).toBe(
      ".fallback.html .well-known .well-known/a a.html x x/c",
    );
    expect(readFileSync(join(copy, ".fallback.html"), "utf8")).toBe("a");
    const modes = ["", "x", "x/c"].map((name) => statSync(join(copy, name)).mode & 0o777);
    expect(modes).toEqual([0o755, 0o755, 0o644]);
  },
);

test("a copy does not change with its release", async () => {
  const { publish, release } = open();
  await publish();
  writeTree(release, { "dist/index.html": "changed" });
  expect(readFileSync(join(await publish(), "index.html"), "utf8")).toBe("page");
});

test.skipIf(isWindows).each([
  ["dist/key", "../.env", "dist", '"key" is a link'],
  ["dist/up", "..", "dist", '"up" is a link'],
  ["out", "dist", "out", "leads through a link"],
  ["out", ".", "out/dist", "leads through a link"],
])("refuses the link %s to %s", async (name, target, directory, message) => {
  const { publish, release, names } = open({ "dist/a": "", ".env": "secret" });
  symlinkSync(target, join(release, name));
  await expect(publish(orderOf({ static: { "/": directory } }))).rejects.toThrow(message);
  expect(names()).toEqual([]);
});

test.runIf(process.getuid?.() === 0)("refuses a file of another user", async () => {
  const { publish, release } = open();
  lchownSync(release, 1234, 1234);
  await expect(publish()).rejects.toThrow('"index.html" is a link');
});

test.skipIf(isWindows)("refuses a sparse file that would fill the disk", async () => {
  const { publish, release } = open();
  truncateSync(join(release, "dist/index.html"), 2 ** 32);
  await expect(publish()).rejects.toThrow("exceeds the limits");
});

test("names a missing directory or fallback", async () => {
  const { publish } = open();
  await expect(publish(orderOf({ static: { "/": "out" } }))).rejects.toThrow(
    "out: it has no files",
  );
  const site = { static: { "/": "dist" }, fallback: "/200.html" };
  await expect(publish(orderOf(site))).rejects.toThrow("/200.html is not among");
});

test("keeps a worker's copies until its order has one, and then only that", async () => {
  const { publish, copies, names } = open();
  const [first, second] = [orderOf(), orderOf(undefined, 2)];
  await publish(first);
  await publish(orderOf(undefined, 1, "deleted"));
  await copies.prune(() => [second]);
  expect(names()).toEqual([publicNameOf(first)]);
  await publish(second);
  await copies.prune(() => [second]);
  expect(names()).toEqual([publicNameOf(second)]);
});

test("the release command gets no copy, because it may add files", () => {
  expect(publicNameOf({ ...orderOf(), slot: "release" })).toBeUndefined();
});

test("the scripts in a static directory are carried into the next release", () => {
  const { spec } = orderOf({ static: { "/": "out" } });
  expect(assetsOf(spec)).toContainEqual({ path: "out", only: expect.any(RegExp) });
});
