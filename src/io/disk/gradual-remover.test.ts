import { link, mkdtemp, open, readdir, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { GradualRemover } from "./gradual-remover.ts";

const bytes = 9 * 1024 * 1024;

test.each([
  { what: "is truncated once its removal is durable", left: 1024 * 1024 },
  { what: "is not truncated if it has another link", isLinked: true, left: bytes },
  { what: "is not truncated if a crash could bring it back", syncFails: true, left: bytes },
])("a large file $what", async ({ isLinked, syncFails, left }) => {
  const folder = await mkdtemp(join(tmpdir(), "removal-"));
  onTestFinished(() => rm(folder, { recursive: true }));
  const path = join(folder, "file");
  await writeFile(path, Buffer.alloc(bytes));
  if (isLinked) await link(path, join(folder, "copy"));
  const witness = await open(path);
  onTestFinished(() => witness.close());
  const removal = new GradualRemover();
  const sync = () => (syncFails ? Promise.reject(new Error("EIO")) : Promise.resolve());
  await removal.remove(path, () => rm(path), sync);
  expect(await readdir(folder)).not.toContain("file");
  await removal.whenIdle();
  expect((await witness.stat()).size).toBe(left);
});
