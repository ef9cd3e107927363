// Backs up with programs that print more than their results, or are killed.

import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, onTestFinished, test, vi } from "vitest";
import { idLines, jsonObject } from "./restic-output.ts";
import { sql, startBackupSite } from "./testing/backup-site.ts";
import { hasBackupPrograms } from "./testing/test-repository.ts";

const noise = '[1]\nwrapper 0.1 {starting}\n{"level":"warn"}\n';

/** Runs `script` in place of restic and sqlite3. In it, "$@" is the real command. */
async function startSite(script: string) {
  const site = startBackupSite();
  await site.keep("shop", { "data/note": "kept" });
  sql(join(site.files.kept, "shop/data/db"), "CREATE TABLE t(a)");
  const bin = join(site.folder, "bin");
  mkdirSync(bin);
  for (const name of ["restic", "sqlite3"]) {
    const text = `#!/bin/sh\nPATH='${process.env.PATH}'; set -- ${name} "$@"\n${script}`;
    writeFileSync(join(bin, name), text, { mode: 0o755 });
  }
  vi.stubEnv("PATH", `${bin}:${process.env.PATH}`);
  onTestFinished(() => void vi.unstubAllEnvs());
  return site;
}

describe.skipIf(!hasBackupPrograms)("a backup", () => {
  test("ignores stray lines before and after every result", async () => {
    const site = await startSite(
      `printf '${noise}'; printf '${noise}' >&2; "$@" && printf '${noise}'`,
    );
    await site.backUp({ forgetsDamaged: true });
    expect(site.warnings).toEqual([]);
    expect(readFileSync(join(await site.download("shop"), "data/note"), "utf8")).toBe("kept");
  });

  test("reports no damage if restic's check is killed", async () => {
    const site = await startSite('case "$*" in *--read-data-subset*) kill -9 $$; esac; exec "$@"');
    await expect(site.backUp()).rejects.toThrow(/cannot check .*SIGKILL/);
    expect(site.warnings).toEqual([expect.stringContaining("were not checked")]);
  });
});

test("locks and manifests are found among stray lines", () => {
  const [id, lock] = ["a".repeat(64), { exclusive: false, pid: 1 }];
  expect(idLines(`${noise}${id}\n${noise}`)).toEqual([id]);
  expect(jsonObject(`${noise}${JSON.stringify(lock, null, 2)}\n${noise}`, "exclusive")).toEqual(
    lock,
  );
  expect(jsonObject(`${noise}{"workers":{}}done\n`, "workers")).toEqual({ workers: {} });
});
