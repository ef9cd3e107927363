// Kills restores and merges at every step.

import { existsSync, mkdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { beforeEach, expect, test } from "vitest";
import { byLength, isLong, isShort } from "../support/length.ts";
import { type FileTree, isSameTree, readTree } from "./file-tree.ts";
import { killAtEveryStep, portal } from "./kill-points.ts";
import {
  createWorkspace,
  type Fingerprint,
  fingerprintOf,
  serveOnce,
  type Workspace,
} from "./workspace.ts";

let space: Workspace;
let expected: Fingerprint;
beforeEach(async () => {
  space = await createWorkspace();
});

const sources = ["a directory", "S3", "a snapshot", "an archive", "a stopped member"] as const;
type Source = (typeof sources)[number];

/** Backs the member up, stops it, and returns the start of the command that restores it. */
async function backUp(source: Source): Promise<string[]> {
  const path = source === "S3" ? "s3://bucket/backups" : join(space.outside, "backup");
  const isChain = source === "S3" || source === "a directory";
  if (isChain) await space.command("backup", path);
  const lease = await space.member.client.leases.grant({ ttlMs: 3_600_000, keepAlive: false });
  await space.member.client.put("leased", "value", { lease });
  const words = isChain ? ["backup"] : ["snapshot", "save"];
  await space.command(...words, path, ...(source === "an archive" ? ["--archive"] : []));
  expected = await fingerprintOf(space.member.client);
  await space.member.close();
  if (isChain) return ["restore", path];
  return ["snapshot", "restore", source === "a stopped member" ? space.sourceDir : path];
}

const isStaged = () => space.names().some((name) => name.endsWith(".restoring"));

type Variant = readonly [source: Source, target: string, log: string];
const variants: Variant[] = [
  ["a directory", "absent", "default"],
  ["S3", "empty", "default"],
  ["a snapshot", "absent", "wal"],
  ["an archive", "empty", "data/wal"],
];
const allVariants = sources.flatMap((source) =>
  ["absent", "empty"].flatMap((target) =>
    ["default", "wal", "data/wal"].map((log): Variant => [source, target, log]),
  ),
);

test.each(byLength({ short: variants.slice(0, 1), full: variants, long: allVariants }))(
  "a restore from %s, with the data directory %s and --wal-dir %s",
  async (source, target, log) => {
    const dataDir = join(space.root, "data");
    const walDir = log === "default" ? undefined : join(space.root, log);
    const words = [...(await backUp(source)), "--data-dir", dataDir];
    if (walDir) words.push("--wal-dir", walDir);
    if (target === "empty") mkdirSync(dataDir);
    // The sources share most steps, so a full-length run samples only one of them closely.
    const sampleStride = source === "a directory" ? 3 : 9;
    const untouched = readTree(space.root);
    let names: string[];
    let served: FileTree = new Map();

    async function expectWhole(): Promise<void> {
      expect(space.names()).toEqual(names);
      const tree = readTree(space.root);
      if (isSameTree(tree, served)) return;
      expect(await serveOnce(dataDir, walDir)).toEqual(expected);
      served = tree;
    }

    /** A supervisor may start the member before the restore is repeated. */
    async function expectWholeOrRefused(): Promise<void> {
      const outcome = await serveOnce(dataDir, walDir).catch((error: Error) => error.message);
      if (typeof outcome === "string") expect(outcome).toMatch(/restore/);
      else expect(outcome).toEqual(expected);
    }

    await killAtEveryStep({
      isShort,
      ...space,
      minPoints: 30,
      stride: isLong ? 1 : sampleStride,
      async run() {
        await portal(...words);
        names = space.names();
        expect(isStaged()).toBe(false);
      },
      async afterKill(reset) {
        const hasBegun = !isSameTree(readTree(space.root), untouched);
        if (hasBegun && !isStaged()) {
          await expect(portal(...words)).rejects.toThrow("not empty");
          await portal(...words, "--skip-if-restored");
          return expectWhole();
        }
        await portal(...words);
        await expectWhole();
        if (!hasBegun) return;
        reset();
        await expectWholeOrRefused();
        await portal(...words, "--skip-if-restored");
        expect(isStaged()).toBe(false);
        if (!isSameTree(readTree(space.root), served))
          expect(await serveOnce(dataDir, walDir)).toEqual(expected);
      },
    });
  },
);

test.each(["a directory", "S3"] as const)("a merge from %s", async (source) => {
  const file = join(space.root, "merged.db");
  const words = [...(await backUp(source)), "--snapshot", file];
  let whole: Buffer;
  await killAtEveryStep({
    isShort,
    ...space,
    minPoints: 10,
    stride: isLong || source === "a directory" ? 1 : 5,
    async run() {
      await portal(...words);
      whole = readFileSync(file);
    },
    async afterKill() {
      if (existsSync(file)) expect(readFileSync(file)).toEqual(whole);
      if (isStaged() || !existsSync(file)) await portal(...words);
      else await expect(portal(...words)).rejects.toThrow("already exists");
      expect(readFileSync(file)).toEqual(whole);
      expect(space.names()).toEqual(["merged.db", ...space.s3.keys()]);
    },
  });
  const dataDir = join(space.outside, "restored");
  await portal("snapshot", "restore", file, "--data-dir", dataDir);
  expect(await serveOnce(dataDir)).toEqual(expected);
});
