// Tests what `portal audit` can still answer after floods of refusals and after very large calls.

import { mkdtemp, readdir, readFile, rm, stat, symlink } from "node:fs/promises";
import { get } from "node:http";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { expect, onTestFinished, test, vi } from "vitest";
import { RetryingFile } from "../../io/log/retrying-file.ts";
import { auditedMember } from "../../store/api/audit/testing/audited-member.ts";
import { bytes } from "../../store/server/testing/auth-fixture.ts";
import type { AuditRecord } from "../../wire/audit-record.ts";
import { runCommandLine } from "../cli.ts";
import { testIo } from "../testing/test-io.ts";

const putsOf = (keys: readonly string[]) => ({
  success: keys.map((key) => ({
    request: { $case: "requestPut" as const, value: { key: bytes(key) } },
  })),
});

async function search(path: string, ...flags: string[]): Promise<AuditRecord[]> {
  const { io, out, err } = testIo();
  await runCommandLine(["audit", path, "-w", "json", ...flags], io);
  expect(err()).not.toMatch(/damaged|only some lines|crashed/);
  return (out().match(/.+/g) ?? []).map((line) => JSON.parse(line));
}

test("refusals do not rotate a nearly full log, and the last ones can still be found", async () => {
  const { fixture, path, close, text } = await auditedMember({
    "log-rotation-config-json": '{"maxsize": 1, "maxbackups": 1}',
  });
  const root = await fixture.enable();
  await root.delete("config/db");
  await Promise.all(Array.from({ length: 235 }, () => root.put("k".repeat(4000))));
  const stranger = fixture.caller();
  const request = putsOf(Array.from({ length: 16 }, (_, at) => at + "\x01".repeat(4000)));
  for (let count = 0; count < 100; count++)
    await expect(stranger.kv.txn(request)).rejects.toThrow("user name is empty");
  await stranger.put("last".padEnd(4096, "\x01"));
  await root.put("after");
  await close();

  expect(await text()).toMatch(/config\/db.*"refused".*"after"/s);
  const names = await readdir(dirname(path));
  expect(names).toEqual([
    "audit.log",
    expect.stringMatching(/^audit\.refused-.*\.log$/),
    "audit.refused.log",
  ]);
  for (const name of names.slice(1))
    expect((await stat(join(dirname(path), name))).size).toBeLessThan(200_000);
  expect(await search(path, "--prefix", "last")).toMatchObject([{ result: "refused" }]);
  const [refusal] = await search(path, "--prefix", "0");
  expect(refusal).toMatchObject({ keys: [{ action: "put" }], omittedKeys: 15 });
});

test.for(process.platform === "win32" ? ["file"] : ["file", "link"])(
  "a long record is one line in a %s",
  async (name) => {
    const folder = await mkdtemp(join(tmpdir(), "portal-audit-"));
    onTestFinished(() => rm(folder, { recursive: true }));
    if (name === "link") await symlink("file", join(folder, name));
    const { fixture, finalRecords } = await auditedMember({ "audit-log": join(folder, name) });
    const keys = Array.from({ length: 10 }, (_, at) => `${at}`.repeat(4000));
    await fixture.caller().kv.txn(putsOf(keys));
    expect((await finalRecords()).map((record) => record.keys?.length)).toEqual([10]);
  },
);

test("no line in a pipe exceeds 16 KiB, and a divided record keeps every key", async () => {
  const asPipe = vi.spyOn(RetryingFile.prototype, "isRegular", "get").mockReturnValue(false);
  onTestFinished(() => asPipe.mockRestore());
  const { fixture, path, close } = await auditedMember();
  const escaped = "\x01".repeat(5000);
  const party = "%01".repeat(300);
  const metadata = { "portal-on-behalf-of": party, "portal-on-behalf-of-address": party };
  const caller = fixture.caller(metadata, { userAgent: '"'.repeat(100) });
  const fillers = ["k", "\x01", "\xff", '},{"action":"'];
  const keys = Array.from({ length: 128 }, (_, at) => `t/${at}`.padEnd(32 * at, fillers[at % 4]));
  await caller.kv.txn(putsOf(keys));
  await caller.lease.leaseGrant({ ID: 1n, TTL: 600 }, caller.options);
  await Promise.all(keys.map((key) => caller.put(`l/${key}`.slice(0, 4096), { lease: 1n })));
  await caller.lease.leaseRevoke({ ID: 1n }, caller.options);
  await caller.delete(escaped, `${escaped}z`);
  const perm = { key: bytes(escaped), rangeEnd: bytes(`${escaped}z`) };
  const peerURLs = Array.from({ length: 20 }, () => escaped);
  await Promise.allSettled([
    caller.auth.roleGrantPermission({ name: escaped, perm }, caller.options),
    caller.cluster.memberAdd({ peerURLs }, caller.options),
  ]);
  await close();

  const lines = (await readFile(path, "latin1")).split("\n");
  expect(Math.max(...lines.map(({ length }) => length))).toBeLessThan(16 * 1024);
  expect(lines.join()).toMatch(/DeleteRange(?=.*RoleGrantPermission)(?=.*MemberAdd)/);
  const keysOf = ({ keys = [] }: AuditRecord) =>
    keys.map(({ key, keyBase64 = "" }) => key ?? atob(keyBase64));
  expect((await search(path, "--prefix", "t/")).map(keysOf)).toEqual([keys]);
  const revocation = (await search(path, "--prefix", "l/")).at(-1)!;
  expect([revocation.operation, keysOf(revocation).length]).toEqual(["LeaseRevoke", 128]);
});

test("refused logins and hosts do not flood the ordinary log, which may share the stream", async () => {
  const { fixture } = await auditedMember({ "host-whitelist": "good.test" });
  await fixture.enable();
  const stranger = fixture.caller();
  for (let count = 0; count < 30; count++) {
    await expect(stranger.logIn("n".repeat(10_000), "wrong")).rejects.toThrow();
    await new Promise((resolve) => get(`${fixture.url}/version`, (it) => resolve(it.resume())));
  }
  const lines = fixture.lines.filter((line) => /invalid authentication|rebinding/.test(line));
  expect(lines).toHaveLength(20);
  expect(lines.join().length).toBeLessThan(20_000);
});
