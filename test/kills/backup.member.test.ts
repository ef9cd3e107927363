// Kills backups, pruning and `snapshot save` at every step.

import { readFileSync, utimesSync } from "node:fs";
import { join } from "node:path";
import { beforeEach, describe, expect, test } from "vitest";
import { fullName, incrementName, numberedName } from "../../src/operations/backup/backup-names.ts";
import { isLong, isShort } from "../support/length.ts";
import { killAtEveryStep, portal } from "./kill-points.ts";
import { createWorkspace, temporaryFolder, type Workspace } from "./workspace.ts";

let space: Workspace;
beforeEach(async () => {
  space = await createWorkspace();
});

const isBackup = (name: string) => /^(backups\/)?[\w-]+\.(db|inc)$/.test(name);

/** A scratch directory without files is removed only once its owner cannot still be starting. */
function ageEmptyScratch(): void {
  for (const name of space.names().filter((one) => /^tmp\/[^/]+$/.test(one)))
    if (!space.names().includes(`${name}/files`)) utimesSync(join(space.root, name), 1, 1);
}

describe.each(["a directory", "S3"])("in %s", (storage) => {
  // Most steps of a backup to S3 are the same ones in its scratch directory.
  const sampleStride = storage === "S3" ? 12 : 2;
  const path = (name: string) => space.pathIn(storage, name);
  const backUp = (...words: string[]) => space.command("backup", ...words);
  const inFolder = (...names: string[]) => names.map((name) => `backups/${name}`);

  /** Verifies everything that is named like a backup, and resolves to the report. */
  async function verify(): Promise<string> {
    const files = space.names().filter(isBackup).map(path);
    return files.length === 0 ? "" : portal("backup", "verify", ...files);
  }

  async function killBackup(words: string[], expected: string[], minPoints = 5): Promise<void> {
    const { revision } = (await space.member.client.kv.count("a")).header;
    const kept = space.names().filter((name) => expected.includes(name));
    await killAtEveryStep({
      isShort,
      ...space,
      minPoints,
      stride: isLong ? 1 : sampleStride,
      run: () => backUp(...words),
      async afterKill() {
        expect(space.names()).toEqual(expect.arrayContaining(kept));
        ageEmptyScratch();
        await verify();
        // Each complete run with --since adds its own increment to a folder.
        const copies = space
          .names()
          .filter((name) => words[0] === "--since" && /\d\.inc$/.test(name))
          .map((name) => numberedName(name, 2));
        await backUp(...words);
        const names = space.names().filter((name) => !/^backups(\/LOCK)?$/.test(name));
        expect(names).toEqual([...expected, ...copies].sort());
        expect(await verify()).toContain(`any revision from 1 to ${revision}`);
      },
    });
  }

  test("the first backup of a series", () => killBackup([path("backups")], inFolder(fullName(2))));

  test("an increment", async () => {
    await backUp(path("backups"));
    await space.change();
    await killBackup([path("backups")], inFolder(fullName(2), incrementName(2, 3)));
  });

  test.runIf(isLong)("a full backup into a folder", () =>
    killBackup(["full", path("backups")], inFolder(fullName(2))),
  );

  test("a full backup that replaces a file", async () => {
    await backUp("full", path("a.db"));
    await space.change();
    await killBackup(["full", path("a.db")], ["a.db"]);
  });

  test.runIf(isLong)("--since into a file", async () => {
    await backUp("full", path("a.db"));
    await space.change();
    await killBackup(["--since", path("a.db"), path("b.inc")], ["a.db", "b.inc"]);
  });

  test("--since into a folder", async () => {
    await backUp("full", path("a.db"));
    await space.change();
    const expected = ["a.db", ...inFolder(incrementName(2, 3))];
    await killBackup(["--since", path("a.db"), path("backups")], expected);
  });

  test("pruning", async () => {
    await backUp(path("backups"));
    for (const words of [[], [], ["full"], [], ["full"], []]) {
      await space.change();
      await backUp(...words, path("backups"));
    }
    await killBackup([path("backups"), "--keep=1"], inFolder(fullName(7), incrementName(7, 8)), 6);
  });
});

describe.skipIf(isShort)("a multipart upload", () => {
  const commands = [
    ["backup s3://bucket/backups", `backups/${fullName(10)}`],
    ["backup full s3://bucket/backups", `backups/${fullName(10)}`],
    ["backup full s3://bucket/a.db", "a.db"],
  ] as const;

  test.each(isLong ? commands : commands.slice(0, 1))("of %s", async (line, key) => {
    for (let i = 0; i < 8; i++) await space.member.client.put(`${i}`, Buffer.alloc(1_100_000, i));
    const run = () => space.command(...line.split(" "));
    let whole: Buffer = Buffer.alloc(0);
    const isWhole = () => space.s3.objects.get(key)?.bytes.equals(whole);
    await killAtEveryStep({
      isShort,
      // The tests above cover the steps on the disk.
      root: temporaryFolder(),
      s3: space.s3,
      minPoints: 5,
      async run() {
        await run();
        await portal("backup", "verify", `s3://bucket/${key}`);
        whole = space.s3.objects.get(key)?.bytes as Buffer;
      },
      async afterKill() {
        expect(isWhole()).not.toBe(false);
        await run();
        expect([space.s3.keys(), space.s3.uploads.size, isWhole()]).toEqual([[key], 0, true]);
      },
    });
  });
});

test.each([
  ["running", [], 5],
  ["running", ["--archive"], 5],
  ["stopped", [], 20],
  ["stopped", ["--archive"], 20],
])("snapshot save of a %s member with %j", async (state, flags, minPoints) => {
  const file = join(space.root, "saved.db");
  await space.command("snapshot", "save", file);
  const previous = readFileSync(file);
  await space.change();
  const source = state === "stopped" ? ["--data-dir", space.sourceDir] : [];
  if (state === "stopped") await space.member.close();
  const run = () => space.command("snapshot", "save", file, ...flags, ...source);
  const expectWhole = async () =>
    expect(JSON.parse(await portal("snapshot", "verify", file, "-w", "json")).revision).toBe(3);
  await killAtEveryStep({
    isShort,
    ...space,
    minPoints,
    stride: isLong || state === "running" ? 1 : 5,
    run,
    async afterKill() {
      if (!readFileSync(file).equals(previous)) await expectWhole();
      await run();
      await expectWhole();
      expect(space.names()).toEqual(["saved.db"]);
    },
  });
});
