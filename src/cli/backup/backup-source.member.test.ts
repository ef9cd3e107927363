// Backs up single servers that are down, old or damaged.

import { createHash } from "node:crypto";
import { mkdtemp, readFile, rm, utimes } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { Status } from "../../base/status.ts";
import { Auth } from "../../client/auth.ts";
import { PortalError } from "../../client/errors.ts";
import { Maintenance } from "../../client/maintenance.ts";
import { fullName } from "../../operations/backup/backup-names.ts";
import { Portal } from "../../portal.ts";
import { runCommandLine } from "../cli.ts";
import { testIo } from "../testing/test-io.ts";

let folder: string;
let backups: string;
let portal: Portal;

const start = (name: string) =>
  Portal.start({ dataDir: join(folder, name), flags: { "unsafe-no-fsync": "true" } });

async function run(words: string[], endpoints = String(portal.endpoints)) {
  const { io, out, err } = testIo();
  const code = await runCommandLine([...words, `--endpoints=${endpoints}`], io);
  return { code, out: out(), err: err() };
}

const backUp = (...words: string[]) => run(["backup", ...words, backups]);

beforeEach(async () => {
  folder = await mkdtemp(join(tmpdir(), "backup-source-"));
  backups = join(folder, "backups");
  portal = await start("data");
});

afterEach(async () => {
  await portal.close();
  await rm(folder, { recursive: true, force: true });
});

test("an endpoint that is down does not hide why a running one was refused", async () => {
  await using other = await start("other");
  const endpoints = `${portal.endpoints},${other.endpoints}`;
  await portal.client.put("key", "value");
  await backUp();
  await portal.close();
  const { err } = await run(["backup", backups], endpoints);
  expect(err).toMatch(/^(?=.*ECONNREFUSED).*different server.*\nHint: check --endpoints/s);
});

test("a server without AuthStatus, such as etcd 3.4, gets increments and new chains", async () => {
  const unknown = new PortalError(Status.UNIMPLEMENTED, "unknown method AuthStatus");
  using _ = vi.spyOn(Auth.prototype, "status").mockRejectedValue(unknown);
  await backUp();
  await portal.client.put("key", "value");
  expect((await backUp()).out).toMatch(/^Increment/);
  await backUp("full");
  await utimes(join(backups, fullName(2)), 0, 0);
  expect((await backUp("--full-every=1h")).out).toMatch(/^Nothing/);
  await portal.client.put("key", "other");
  expect((await backUp("--full-every=1h")).out).toMatch(/^Full/);
});

test("a snapshot that cannot be compared because it is damaged is still saved", async () => {
  const [path, bytes] = [join(folder, "saved.db"), Buffer.alloc(16_384)];
  using download = vi.spyOn(Maintenance.prototype, "snapshot");
  download.mockImplementation(async function* () {
    for (const part of [bytes, createHash("sha256").update(bytes).digest()])
      yield { bytes: part, remainingBytes: 0, version: "" };
  });
  expect(await run(["snapshot", "save", path])).toMatchObject({
    code: 0,
    err: expect.stringContaining("may not be restorable"),
  });
  expect(await readFile(path)).toHaveLength(16_416);
});
