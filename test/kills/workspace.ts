// The directories, the bucket and the member of one kill test. They are removed when the test ends.

import { mkdirSync, mkdtempSync, readdirSync, realpathSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { onTestFinished, vi } from "vitest";
import type { Client } from "../../src/client/client.ts";
import { MockS3 } from "../../src/operations/backup/s3/testing/mock-s3.ts";
import { Portal } from "../../src/portal.ts";
import { portal } from "./kill-points.ts";

export function temporaryFolder(): string {
  const folder = realpathSync(mkdtempSync(join(tmpdir(), "kills-")));
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  return folder;
}

/** Starts a member at revision 2. Commands write to `root`, and checks write to `outside`. */
export async function createWorkspace() {
  const [root, outside] = [temporaryFolder(), temporaryFolder()];
  const sourceDir = join(outside, "source");
  const member = await Portal.start({ dataDir: sourceDir, flags: { "unsafe-no-fsync": "true" } });
  onTestFinished(() => member.close());
  const s3 = await MockS3.start(outside);
  onTestFinished(() => s3.close());
  s3.pageSize = 1_000;
  mkdirSync(join(root, "tmp"));
  for (const name of ["TMPDIR", "TEMP"]) vi.stubEnv(name, join(root, "tmp"));
  let changes = 0;
  const change = () => member.client.put(`key ${++changes}`, `value ${changes}`.repeat(2_000));
  await change();
  return {
    root,
    outside,
    s3,
    member,
    sourceDir,
    change,
    command: (...words: string[]) => portal(...words, `--endpoints=${member.endpoints}`),
    pathIn: (storage: string, name: string) =>
      storage === "S3" ? `s3://bucket/${name}` : join(root, name),
    /** Lists all files, directories, objects and unfinished uploads. */
    names: () => [
      ...namesIn(root).filter((name) => name !== "tmp"),
      ...s3.keys(),
      ...[...s3.uploads.values()].map(({ key }) => `upload of ${key}`),
    ],
  };
}

export type Workspace = Awaited<ReturnType<typeof createWorkspace>>;

export function namesIn(folder: string): string[] {
  const names = readdirSync(folder, { recursive: true, encoding: "utf8" });
  return names.map((name) => name.replaceAll("\\", "/")).sort();
}

/** Summarizes a store's history, keys and leases. */
export async function fingerprintOf(client: Client) {
  const { hash, hashRevision } = await client.maintenance.hashKv();
  const { count } = await client.kv.count({ all: true });
  return { hash, hashRevision, count, leases: [...(await client.leases.list()).ids].sort() };
}

export type Fingerprint = Awaited<ReturnType<typeof fingerprintOf>>;

/** Starts a member on the directory, and stops it again. */
export async function serveOnce(dataDir: string, walDir?: string): Promise<Fingerprint> {
  await using member = await Portal.start({ dataDir, flags: walDir ? { "wal-dir": walDir } : {} });
  return await fingerprintOf(member.client);
}
