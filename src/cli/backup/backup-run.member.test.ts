import { mkdtemp, readdir, readFile, rm, utimes, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, test, vi } from "vitest";
import { fullName, incrementName } from "../../operations/backup/backup-names.ts";
import { readBackup } from "../../operations/backup/read-backups.ts";
import { MockS3, refusal } from "../../operations/backup/s3/testing/mock-s3.ts";
import { localStorage } from "../../operations/backup/storage.ts";
import { Portal } from "../../portal.ts";
import { runCommandLine } from "../cli.ts";
import { testIo } from "../testing/test-io.ts";

const prefix = "s3://bucket/prod";
const hourMs = 3_600_000;
let folder: string;
let mock: MockS3;
let members: Portal[];
let portal: Portal;

async function startMember(token?: string): Promise<Portal> {
  const flags = { "unsafe-no-fsync": "true", ...(token && { "initial-cluster-token": token }) };
  members.push(await Portal.start({ dataDir: join(folder, `data-${members.length}`), flags }));
  return members.at(-1) as Portal;
}

function begin(...words: string[]) {
  const { io, out, err } = testIo();
  return { exited: runCommandLine([...words, `--endpoints=${portal.endpoints}`], io), out, err };
}

async function run(...words: string[]) {
  const { exited, out, err } = begin(...words);
  return { code: await exited, out: out(), err: err() };
}

async function ok(...words: string[]): Promise<string> {
  const { code, out, err } = await run(...words);
  expect(code, err).toBe(0);
  return out;
}

async function restored(from: string, ...words: string[]) {
  const snapshot = join(await mkdtemp(join(folder, "out-")), "out.db");
  const { revision } = JSON.parse(
    await ok("restore", from, "--snapshot", snapshot, "-w", "json", ...words),
  );
  return { revision, text: await readFile(snapshot, "latin1") };
}

beforeEach(async () => {
  folder = await mkdtemp(join(tmpdir(), "backup-run-"));
  mock = await MockS3.start(folder);
  members = [];
  portal = await startMember();
  await portal.client.put("key", "first value");
});

afterEach(async () => {
  for (const member of members) await member.close();
  mock.close();
  await rm(folder, { recursive: true, force: true });
});

test("a round warns if users have changed since the full backup", async () => {
  const target = join(folder, "backups");
  await ok("backup", target);
  expect((await run("backup", target)).err).not.toContain("users or roles");
  await portal.client.auth.roleAdd("app");
  expect((await run("backup", target)).err).toMatch(/users or roles .*portal backup full/s);
  await ok("backup", "full", target);
  expect((await run("backup", target)).err).not.toContain("users or roles");
});

describe.each(["directory", "S3"])("in %s", (kind) => {
  const target = () => (kind === "S3" ? prefix : join(folder, "backups"));
  const backUp = (...words: string[]) => ok("backup", target(), ...words);
  const names = async () =>
    kind === "S3"
      ? mock.keys().map((key) => key.slice("prod/".length))
      : (await readdir(target())).filter((name) => !name.startsWith("LOCK")).sort();
  const write = async (name: string, text: string) =>
    kind === "S3" ? mock.add(`prod/${name}`, text) : writeFile(join(target(), name), text);

  test("a chain is extended, verified, restored and rotated, and other files stay", async () => {
    await backUp();
    await write("notes.txt", "foreign");
    await portal.client.put("key", "second value");
    expect(await backUp()).toContain(`${incrementName(2, 3)}: revisions 3 to 3`);
    expect(await backUp()).toContain("Nothing has changed");
    expect(await ok("backup", "verify", target())).toContain("any revision from 1 to 3");
    expect((await restored(target())).text).toContain("second value");
    expect((await restored(target(), "--to", "2")).text).not.toContain("second value");
    await ok("restore", target(), "--data-dir", join(folder, "restored"));
    await ok("backup", "full", target());
    await write("other.db", "foreign");
    expect(await backUp("--keep", "1")).toContain("Deleted 2 expired backups");
    expect(await names()).toEqual([fullName(3), "notes.txt", "other.db"]);
  });

  test("a second cluster is refused, even one with the same ID", async () => {
    await backUp();
    await portal.client.put("key", "second value");
    await backUp();
    for (const token of [undefined, "other"]) {
      portal = await startMember(token);
      for (let i = 0; i < 4; i++) await portal.client.put("key", "foreign");
      const { code, err } = await run("backup", target(), "--keep", "1");
      expect([code, err]).toEqual([1, expect.stringContaining("does not match the backup")]);
    }
    expect(await names()).toEqual([fullName(2), incrementName(2, 3)]);
  });

  test("--new-cluster-from admits a second cluster only from that revision on", async () => {
    await backUp();
    portal = await startMember("other");
    const flags = ["--new-cluster-from=3", "--keep=1"];
    for (const value of ["revision 2", "revision 3"]) {
      expect((await run("backup", target(), ...flags)).code).toBe(1);
      await portal.client.put("key", value);
    }
    await backUp(...flags);
    await portal.client.put("key", "revision 4");
    await backUp(...flags);
    expect(await names()).toEqual([fullName(2), fullName(3), incrementName(3, 4)]);
    expect((await run("backup", target(), "--new-cluster-from=x")).err).toContain("not a revision");
  });

  test("a second cluster that starts its own chain leaves the first one's alone", async () => {
    const first = portal;
    await backUp();
    const second = await startMember("other");
    await second.client.put("key", "second cluster");
    portal = second;
    await ok("backup", "full", target());
    for (portal of [first, second, first]) {
      await portal.client.put("more", String(members.indexOf(portal)));
      expect(await backUp("--keep", "1")).toMatch(/^Increment [^\n]*\n$/);
    }
    const { err } = await run("restore", target(), "--data-dir", join(folder, "restored"));
    expect(err).toContain("different clusters");
    const chosen = await restored(target(), "--chain", "full-000000000002-2.db");
    expect(chosen).toEqual({ revision: 3, text: expect.stringContaining("second cluster") });
  });
});

test("a full backup is due by the server's clock, and only if the store has changed", async () => {
  mock.clockOffsetMs = -100 * hourMs;
  await ok("backup", prefix, "--keep-for", "2d");
  mock.clockOffsetMs += 25 * hourMs;
  expect(await ok("backup", prefix, "--keep-for", "2d")).toContain("Nothing has changed");
  await portal.client.put("key", "second value");
  expect(await ok("backup", prefix, "--keep-for", "2d")).toMatch(/^Full backup [^\n]*\n$/);
  await portal.client.put("key", "third value");
  expect(await ok("backup", prefix, "--keep-for", "2d")).toMatch(/^Increment [^\n]*\n$/);
  mock.clockOffsetMs += 49 * hourMs;
  await ok("backup", prefix, "--keep-for", "2d", "--full-every", "7d");
  expect(mock.keys()).toEqual([`prod/${fullName(3)}`, `prod/${incrementName(3, 4)}`]);
});

test("retention keeps the last good backup, and resumes after an interruption", async () => {
  await ok("backup", prefix);
  for (const value of ["a", "b"]) {
    await portal.client.put("key", value);
    await ok("backup", prefix);
  }
  await ok("backup", "full", prefix);
  const { bytes } = mock.objects.get(`prod/${fullName(4)}`) as { bytes: Buffer };
  const flip = () => bytes.writeUInt8(bytes.readUInt8(bytes.length - 40) ^ 1, bytes.length - 40);
  flip();
  expect((await run("backup", prefix, "--keep", "1")).err).toContain("no old backups were deleted");
  expect(mock.count("delete")).toBe(0);
  flip();
  mock.fault = () => (mock.count("delete") === 2 ? refusal(403, "AccessDenied") : undefined);
  expect((await run("backup", prefix, "--keep", "1")).err).toContain("s3:DeleteObject");
  mock.fault = () => undefined;
  expect(await ok("backup", "verify", prefix)).toContain("any revision from 1 to 3");
  await ok("backup", prefix, "--keep", "1");
  expect(mock.keys()).toEqual([`prod/${fullName(4)}`]);
});

test("a deletion that keeps failing does not download the newest backup in every round", async () => {
  await ok("backup", prefix);
  await portal.client.put("key", "second value");
  await ok("backup", "full", prefix);
  mock.failNext("delete", refusal(403, "AccessDenied"));
  const on = vi.spyOn(process, "on");
  const flags = ["--keep=1", "--every=1s", "--listen-metrics=127.0.0.1:0"];
  const { exited } = begin("backup", prefix, ...flags);
  try {
    await expect.poll(() => mock.keys()).toEqual([`prod/${fullName(3)}`]);
  } finally {
    on.mock.calls.find(([name]) => name === "SIGTERM")?.[1]("SIGTERM");
    on.mockRestore();
  }
  expect(await exited).toBe(0);
  const operations = mock.requests.map(({ operation }) => operation);
  expect(operations.slice(operations.indexOf("delete"))).not.toContain("get");
});

test("two commands that write at once leave backups that verify and restore", async () => {
  await ok("backup", prefix);
  await portal.client.put("key", "second value");
  const { promise, resolve } = withResolver();
  mock.fault = ({ operation }) =>
    operation === "put" && mock.count("put") === 2 ? promise : undefined;
  const slow = ok("backup", prefix);
  await expect.poll(() => mock.count("put")).toBe(2);
  await ok("backup", prefix);
  await portal.client.put("key", "third value");
  await ok("backup", prefix);
  resolve();
  expect(await slow).toContain("inc-000000000002-000000000003-2.inc");
  mock.add("prod/other.db", "a file of another program");
  await ok("backup", "verify", prefix);
  expect((await restored(prefix)).revision).toBe(4);
});

test("a backup survives a lost response, and removes the parts that a killed command left", async () => {
  mock.uploads.set("killed", { key: `prod/${fullName(2)}`, startedMs: Date.now(), parts: [] });
  mock.failNext("put", "loseResponse");
  await ok("backup", prefix, "--temp-dir", join(folder, "temp"));
  expect([mock.keys(), mock.uploads.size]).toEqual([[`prod/${fullName(2)}`], 0]);
  expect(await readdir(join(folder, "temp"))).toEqual([]);
});

test("after a restart the age is that of the stored backup, until a new one succeeds", async () => {
  mock.clockOffsetMs = -hourMs;
  await ok("backup", prefix);
  mock.clockOffsetMs = 0;
  await portal.client.put("key", "second value");
  mock.fault = ({ operation }) => (operation === "put" ? refusal(403, "AccessDenied") : undefined);
  const on = vi.spyOn(process, "on");
  const { exited, err } = begin("backup", prefix, "--every=1s", "--listen-metrics=127.0.0.1:0");
  const metric = async (name: string) => {
    const text = await (await fetch(/http\S+/.exec(err())?.[0] as string)).text();
    return Number(new RegExp(`^portal_backup_${name} (.*)`, "m").exec(text)?.[1]);
  };
  try {
    await expect.poll(() => metric("failures_total")).toBeGreaterThan(0);
    expect(Math.round((await metric("age_seconds")) / 3_600)).toBe(1);
    mock.fault = () => undefined;
    await expect.poll(() => metric("revision")).toBe(3);
    expect(await metric("age_seconds")).toBeLessThan(1_800);
  } finally {
    // Other tests share this process, so only the command's own handler receives the signal.
    on.mock.calls.find(([name]) => name === "SIGTERM")?.[1]("SIGTERM");
    on.mockRestore();
  }
  expect(await exited).toBe(0);
});

test("a snapshot that is restored into the backup directory does not count as new", async () => {
  const backups = join(folder, "backups");
  await ok("backup", backups);
  await utimes(join(backups, fullName(2)), 1_000, 1_000);
  await portal.client.put("key", "second value");
  await ok("backup", backups);
  await ok("restore", backups, "--to", "2", "--snapshot", join(backups, "old.db"));
  expect((await restored(backups, "--to", "2999-01-01T00:00:00Z")).revision).toBe(3);
});

test("a restore finds an ended lease in an earlier increment, without holding all lists", async () => {
  const [backups, dataDir] = [join(folder, "backups"), join(folder, "restored")];
  const { client } = portal;
  await ok("backup", backups);
  const { id } = await client.leases.grant({ ttlMs: hourMs });
  await client.put("leased", "value", { lease: id });
  await ok("backup", backups);
  await client.put("key", "second value");
  await client.leases.revoke(id);
  await ok("backup", backups);
  const file = { storage: localStorage, path: join(backups, incrementName(2, 3)) };
  expect(Object.keys(await readBackup(file))).toEqual([
    "path",
    "header",
    "end",
    "sha256",
    "sizeBytes",
  ]);
  await ok("restore", backups, "--to", "4", "--data-dir", dataDir);
  const copy = await Portal.start({ dataDir, flags: { "unsafe-no-fsync": "true" } });
  members.push(copy);
  expect((await copy.client.leases.timeToLive(id)).grantedTtlMs).toBe(hourMs);
});

test.each([
  [["--keep", "0"], "at least 1"],
  [["--keep", "7d"], "--keep-for takes a duration"],
  [["--keep-for", "30"], "has no unit"],
  [["--test-every", "1h"], "requires --every"],
  [["--listen-metrics", ":0"], "requires --every"],
  [["--since", "1", "--keep", "1"], "cannot be combined"],
])("%j is refused", async (words, message) => {
  const { code, err } = await run("backup", prefix, ...words);
  expect([code, err, mock.requests]).toEqual([128, expect.stringContaining(message), []]);
});

function withResolver() {
  let resolve = () => {};
  const promise = new Promise<undefined>((done) => {
    resolve = () => done(undefined);
  });
  return { promise, resolve };
}
