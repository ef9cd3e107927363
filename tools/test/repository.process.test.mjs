import { execSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { root } from "../support.mjs";
import { Repository } from "./repository.mjs";

// Inside a git hook, git's environment variables would point the test at the real repository.
const hasGit =
  new Repository(root).changedFiles() !== undefined &&
  !process.env.GIT_INDEX_FILE &&
  !process.env.GIT_DIR;

test.runIf(hasGit)("lists the files that differ between a clone and its origin", () => {
  const cwd = mkdtempSync(join(tmpdir(), "portal-git-"));
  onTestFinished(() => rmSync(cwd, { recursive: true }));
  const shell = (line) => execSync(line, { cwd, env: { PATH: process.env.PATH }, stdio: "pipe" });
  const commit = "git add . && git -c user.name=a -c user.email=a@example.com commit -m a";
  const changed = (folder, since) => new Repository(join(cwd, folder)).changedFiles(since)?.sort();

  shell(`git init one && cd one && mkdir inner && touch a b c && ${commit} && git clone . ../two`);
  expect([changed("one"), changed("two"), changed("one/inner")]).toEqual([[], [], undefined]);
  shell(`cd two && git checkout -b work && mv a moved && ${commit} && echo 1 > b && touch 'n w'`);
  expect(changed("two")).toEqual(["a", "b", "moved", "n w"]);
  expect(changed("two", "HEAD")).toEqual(["b", "n w"]);
  expect(changed("two", "nowhere")).toBeUndefined();
});
