import { randomBytes } from "node:crypto";
import { mkdtemp, readdir, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { withResolvers } from "../../base/async/with-resolvers.ts";
import { Status, StatusError } from "../../base/status.ts";
import { FaultyLink } from "../../client/testing/faulty-link.ts";
import { fullName, incrementName } from "../../operations/backup/backup-names.ts";
import { BackupSeries } from "../../operations/backup/backup-series.ts";
import { Catalog } from "../../operations/backup/catalog.ts";
import { MockS3, refusal } from "../../operations/backup/s3/testing/mock-s3.ts";
import { Portal } from "../../portal.ts";
import { MemberSnapshots } from "../../store/member/snapshot/member-snapshots.ts";
import { runCommandLine } from "../cli.ts";
import { testIo } from "../testing/test-io.ts";

const prefix = "s3://bucket/prod";
const tested = "restore_test_last_success_timestamp_seconds";
let folder: string;
let mock: MockS3;
let portal: Portal;
let endpoint: string;

function startMember(flags = {}): Promise<Portal> {
  return Portal.start({
    dataDir: join(folder, "data"),
    flags: { "unsafe-no-fsync": "true", ...flags },
  });
}

function begin(...words: string[]) {
  const { io, out, err } = testIo();
  const flags = [`--endpoints=${endpoint}`, `--temp-dir=${join(folder, "temp")}`];
  return { exited: runCommandLine(["backup", ...words, ...flags], io), out, err };
}

async function backUp(...words: string[]) {
  const { exited, out, err } = begin(...words, prefix);
  return { code: await exited, text: out() + err() };
}

function keepBackingUp(...words: string[]) {
  const on = vi.spyOn(process, "on");
  const command = begin(prefix, "--listen-metrics=127.0.0.1:0", ...words);
  return {
    ...command,
    async metric(name: string) {
      const text = await (await fetch(/http\S+/.exec(command.err())?.[0] as string)).text();
      return Number(new RegExp(`^portal_backup_${name} (.*)`, "m").exec(text)?.[1]);
    },
    async [Symbol.asyncDispose]() {
      // Other tests share this process, so only the command's own handler receives the signal.
      on.mock.calls.find(([name]) => name === "SIGTERM")?.[1]("SIGTERM");
      on.mockRestore();
      expect(await command.exited).toBe(0);
    },
  };
}

beforeEach(async () => {
  folder = await mkdtemp(join(tmpdir(), "backup-schedule-"));
  mock = await MockS3.start(folder);
  portal = await startMember();
  endpoint = String(portal.endpoints);
  await portal.client.put("key", "first value");
});

afterEach(async () => {
  await portal.close();
  mock.close();
  await rm(folder, { recursive: true, force: true });
});

test("the first backup follows the cluster's start at once, and waiting is no failure", async () => {
  await portal.close();
  await using command = keepBackingUp("--every=1h");
  await expect.poll(command.err).toContain("Waiting for the cluster");
  const url = `http://${endpoint.replace("http://", "")}`;
  portal = await startMember({ "listen-client-urls": url, "advertise-client-urls": url });
  await expect.poll(command.out).toContain("Full backup");
  expect(await command.metric("failures_total")).toBe(0);
});

test("waiting for a port that does not serve yet is not logged as an error", async () => {
  await using link = await FaultyLink.to(endpoint);
  link.isRefusing = true;
  endpoint = link.address;
  await using command = keepBackingUp("--every=1h");
  await expect.poll(command.err).toContain("Waiting for the cluster");
  expect(command.err()).not.toMatch(/error/i);
});

test("without metrics, the command gives up on a cluster that does not start", async () => {
  await portal.close();
  const { exited, err } = begin(prefix, "--every=1s");
  await expect.poll(err).toContain("Waiting for the cluster");
  const now = performance.now.bind(performance);
  using _ = vi.spyOn(performance, "now").mockImplementation(() => now() + 300_000);
  expect([await exited, err()]).toEqual([
    1,
    expect.stringContaining("Error: nothing is listening"),
  ]);
});

test("a cluster that has served an increment does not count as starting", async () => {
  await backUp();
  await portal.client.put("key", "second value");
  mock.clockOffsetMs = 120_000;
  const outage = new StatusError(Status.UNAVAILABLE, "the snapshot was cut off");
  using _ = vi.spyOn(MemberSnapshots.prototype, "open").mockRejectedValue(outage);
  await using command = keepBackingUp("--every=1h", "--full-every=1m");
  await expect.poll(command.err).toContain("cut off");
  expect(await command.metric("failures_total")).toBe(1);
});

test("a TLS mistake is reported at once", async () => {
  endpoint = `https://${endpoint.replace("http://", "")}`;
  expect(await backUp("--every=1s")).toEqual({
    code: 1,
    text: expect.stringMatching(/^Error: TLS/),
  });
});

test("a new chain follows one that was archived a period ago", async () => {
  await backUp();
  mock.fault = ({ key }) =>
    key.endsWith(fullName(2)) ? refusal(403, "InvalidObjectState") : undefined;
  mock.clockOffsetMs = 120_000;
  expect((await backUp("--full-every=1m")).text).toContain("Full backup");
  expect((await backUp("test-restore")).code).toBe(0);
});

test("metrics are served while the storage hangs", async () => {
  mock.fault = () => "stall";
  await using command = keepBackingUp("--every=1s");
  await expect.poll(() => command.metric("last_success_timestamp_seconds")).toBe(0);
});

test("a restore test finds a damaged increment, and a new chain replaces it", async () => {
  await backUp();
  await portal.client.put("large", randomBytes(100_000));
  await backUp();
  expect((await backUp("test-restore")).text).toContain("passed: 2 keys at revision 3");
  expect(await readdir(join(folder, "temp"))).toEqual([]);
  await using command = keepBackingUp("--every=1s", "--test-every=1s");
  await expect.poll(() => command.metric(tested)).toBeGreaterThan(Date.now() / 1_000);
  // Bit rot does not change an object's ETag, so only the downloads see it.
  const key = `prod/${incrementName(2, 3)}`;
  const body = Buffer.from(mock.objects.get(key)?.bytes ?? "").fill(0, 50_000, 50_100);
  const headers = { "content-range": `bytes 0-${body.length - 1}/${body.length}` };
  mock.fault = (request) =>
    request.key === key && isDownload(request.headers) ? { status: 206, headers, body } : undefined;
  await expect.poll(command.out).toContain(`from the chain of ${prefix}/${fullName(3)}`);
  expect(command.err()).toMatch(/restore test failed: .*\.inc is damaged/);
  expect(await command.metric("restore_test_failures_total")).toBe(1);
});

test("a damaged full backup is not mistaken for that of another server", async () => {
  await backUp();
  const bytes = mock.objects.get(`prod/${fullName(2)}`)?.bytes;
  bytes?.write("F", bytes.indexOf("first value"));
  expect(await backUp()).toEqual({ code: 0, text: expect.stringContaining("Full backup") });
});

test("a full backup that fails its test during a round does not displace a sound one", async () => {
  using reading = vi.spyOn(Catalog.prototype, "recent");
  using failing = vi.spyOn(BackupSeries.prototype, "startNewChain");
  // Delay the test's result until the next round reads the catalog.
  failing.mockImplementation(function (this: BackupSeries) {
    const fail = () => this.startNewChain();
    failing.mockRestore();
    reading.mockImplementationOnce(function (this: Catalog) {
      fail();
      return this.recent();
    });
  });
  await backUp();
  await portal.client.put("key", "second value");
  await backUp("full");
  mock.objects.get(`prod/${fullName(3)}`)?.bytes.write("damage", 2_000);
  await portal.client.put("key", "third value");
  await using command = keepBackingUp("--every=1s", "--test-every=1s", "--keep=2");
  await expect.poll(command.out).toContain("Restore test passed");
  expect(mock.count("delete")).toBe(0);
});

test("a failed chain that becomes unreadable is replaced, and older chains are kept", async () => {
  await backUp();
  await portal.client.put("key", "second value");
  await backUp("full");
  const path = `prod/${fullName(3)}`;
  mock.objects.get(path)?.bytes.write("damage", 2_000);
  await portal.client.put("key", "third value");
  await using command = keepBackingUp("--every=1s", "--test-every=1s", "--keep=2");
  mock.fault = ({ key }) =>
    key === path && command.err().includes("restore test failed")
      ? refusal(403, "InvalidObjectState")
      : undefined;
  await expect.poll(() => command.out() + command.err()).toMatch(/test passed|backup failed/);
  expect(mock.keys()).toContain(`prod/${fullName(4)}`);
  expect(mock.count("delete")).toBe(0);
});

test("history that was compacted before its backup is counted", async () => {
  await backUp();
  for (const value of ["a", "b", "c"]) await portal.client.put("key", value);
  await portal.client.kv.compact(5);
  await using command = keepBackingUp("--every=1h");
  await expect.poll(() => command.metric("history_gaps_total")).toBe(1);
});

test("backups continue during a restore test, and retention waits for it", async () => {
  const { promise, resolve } = withResolvers<undefined>();
  mock.fault = ({ headers }) => (isDownload(headers) ? promise : undefined);
  await using command = keepBackingUp(
    "--every=1s",
    "--test-every=1h",
    "--keep=1",
    "--full-every=1s",
  );
  for (const revision of [2, 3, 4]) {
    await expect.poll(() => command.metric("revision")).toBe(revision);
    await portal.client.put("key", "next value");
  }
  expect([mock.count("delete"), await command.metric(tested)]).toEqual([0, 0]);
  resolve(undefined);
  await expect.poll(command.out).toMatch(/Restore test passed.*Deleted/s);
});

test("a run whose full backup fails saves an increment, and still fails", async () => {
  await backUp();
  await portal.client.put("key", "second value");
  mock.clockOffsetMs = 120_000;
  mock.failNext("put", refusal(400, "EntityTooLarge"));
  expect((await backUp("--full-every=1m")).code).toBe(1);
  expect(mock.keys()).toEqual([`prod/${fullName(2)}`, `prod/${incrementName(2, 3)}`]);
});

test("an archived backup fails a run only if it is the newest", async () => {
  await backUp();
  await portal.client.put("key", "second value");
  mock.fault = ({ key }) =>
    key.endsWith(fullName(2)) ? refusal(403, "InvalidObjectState") : undefined;
  expect([(await backUp()).code, mock.keys().length]).toEqual([1, 1]);
  await backUp("full");
  await portal.client.put("key", "third value");
  expect(await backUp("--keep=1")).toEqual({ code: 0, text: expect.stringContaining("Increment") });
});

test("a backup fails if the member stops sending", async () => {
  const { promise, reject } = withResolvers<never>();
  using hang = vi.spyOn(MemberSnapshots.prototype, "open").mockReturnValue(promise);
  using timers = vi.spyOn(globalThis, "setTimeout");
  const result = backUp();
  await expect.poll(() => hang).toHaveBeenCalled();
  timers.mock.calls.find(([, ms]) => ms === 15 * 60_000)?.[0]();
  expect(await result).toEqual({ code: 1, text: expect.stringContaining("stopped sending") });
  reject(new Error("the test has ended"));
});

function isDownload({ range }: { range?: string | undefined }): boolean {
  return Number(range?.split("-")[1]) > 8_000_000;
}

test("the warning about changed users is repeated for a cluster that replaces the first", async () => {
  const warnings = () => command.err().split("users or roles").length - 1;
  await using command = keepBackingUp("--every=1s", "--new-cluster-from=3");
  await expect.poll(command.out).toContain(fullName(2));
  await portal.client.auth.roleAdd("app");
  await expect.poll(warnings).toBe(1);

  await portal.close();
  await rm(join(folder, "data"), { recursive: true });
  const url = `http://${endpoint.replace("http://", "")}`;
  portal = await startMember({
    "listen-client-urls": url,
    "advertise-client-urls": url,
    "initial-cluster-token": "second",
  });
  for (const value of ["revision 2", "revision 3"]) await portal.client.put("key", value);
  await expect.poll(command.out).toContain(fullName(3));
  await portal.client.auth.roleAdd("app");
  await expect.poll(warnings).toBe(2);
});
