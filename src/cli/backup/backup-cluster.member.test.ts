// Backs up clusters in which a member has wrong data, fails, or has lost writes.

import { createHash } from "node:crypto";
import { once } from "node:events";
import { cp, mkdir, mkdtemp, readdir, readFile, rm, utimes, writeFile } from "node:fs/promises";
import { type AddressInfo, createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, expect, onTestFinished, test, vi } from "vitest";
import { freePorts } from "../../../test/support/free-ports.mjs";
import { withResolvers } from "../../base/async/with-resolvers.ts";
import type { Client } from "../../client/client.ts";
import { Kv } from "../../client/kv/kv.ts";
import { Maintenance } from "../../client/maintenance.ts";
import { fullName, incrementName } from "../../operations/backup/backup-names.ts";
import { MockS3, refusal } from "../../operations/backup/s3/testing/mock-s3.ts";
import { Portal } from "../../portal.ts";
import { MemberSnapshots } from "../../store/member/snapshot/member-snapshots.ts";
import { runCommandLine } from "../cli.ts";
import { testIo } from "../testing/test-io.ts";

const [right, wrong] = ["balance=1000", "balance=9000"];
const fast = { "unsafe-no-fsync": "true", "compact-hash-check-time": "1h", "bcrypt-cost": "4" };
let folder: string;
let backups: string;
let running: Set<Portal>;
let files: number;

beforeEach(async () => {
  folder = await mkdtemp(join(tmpdir(), "backup-cluster-"));
  [backups, running, files] = [join(folder, "backups"), new Set(), 0];
});

afterEach(async () => {
  await Promise.all([...running].map((member) => member.close()));
  await rm(folder, { recursive: true, force: true });
});

const newPath = () => join(folder, `${++files}.db`);
const names = async () => (await readdir(backups)).filter((name) => name !== "LOCK").sort();

async function run(...words: string[]) {
  const { io, out, err } = testIo();
  return { code: await runCommandLine(words, io), out: out(), err: err() };
}

async function ok(...words: string[]) {
  const result = await run(...words);
  expect(result.code, result.err).toBe(0);
  return result;
}

async function restored(from = backups, ...words: string[]): Promise<string> {
  const path = newPath();
  await ok("restore", from, "--snapshot", path, ...words);
  return readFile(path, "latin1");
}

class Member {
  readonly dataDir = newPath();
  readonly url: string;
  readonly #flags: Record<string, string>;
  #portal: Portal | undefined;

  constructor(url: string, flags: Record<string, string>) {
    this.url = url;
    this.#flags = { ...fast, "listen-client-urls": url, "advertise-client-urls": url, ...flags };
  }

  get client(): Client {
    return (this.#portal as Portal).client;
  }

  async start(more = {}): Promise<void> {
    const flags = { ...this.#flags, ...more };
    this.#portal = await Portal.start({ dataDir: this.dataDir, flags });
    running.add(this.#portal);
  }

  async stop(): Promise<void> {
    running.delete(this.#portal as Portal);
    await this.#portal?.close();
  }

  backUp(...words: string[]) {
    return run("backup", ...words, backups, `--endpoints=${this.url}`);
  }
}

async function startSingle(): Promise<Member> {
  const member = new Member(`http://127.0.0.1:${(await freePorts(1))[0]}`, {});
  await member.start();
  return member;
}

interface ClusterOptions {
  /** 1 gives the first member a wrong balance. */
  readonly odd?: 0 | 1;
  /** Makes the members advertise `hiddenUrl`, or else a port on which nothing listens. */
  readonly isHidden?: boolean;
  readonly hiddenUrl?: string;
  /** The number of keys that are written after the account, which keeps it out of the samples. */
  readonly later?: number;
}

/** The results of `takeSnapshots`, which the tests share. */
const snapshots = new Map<number, { early: Buffer; sound: Buffer }>();

async function takeSnapshots(later: number) {
  const [seed, early, sound] = [await startSingle(), newPath(), newPath()];
  await seed.client.put("first", "1");
  await ok("snapshot", "save", early, `--endpoints=${seed.url}`);
  await seed.client.put("account", right);
  for (let i = 0; i < later; i++) await seed.client.put(`later/${i}`, "x");
  await ok("snapshot", "save", sound, `--endpoints=${seed.url}`);
  await seed.stop();
  return { early: await readFile(early), sound: await readFile(sound) };
}

/** Starts three members. The account is written at revision 3, and `early` is at revision 2. */
async function startCluster({
  odd = 1,
  isHidden = false,
  hiddenUrl,
  later = 10,
}: ClusterOptions = {}) {
  const [early, sound, rotten] = [newPath(), newPath(), newPath()];
  const saved = snapshots.get(later) ?? (await takeSnapshots(later));
  snapshots.set(later, saved);
  await Promise.all([writeFile(early, saved.early), writeFile(sound, saved.sound)]);
  const bytes = Buffer.from(saved.sound.subarray(0, -32));
  bytes.write(wrong, bytes.indexOf(right));
  await writeFile(rotten, [bytes, createHash("sha256").update(bytes).digest()]);
  const urls = (await freePorts(7)).map((port) => `http://127.0.0.1:${port}`);
  const cluster = [0, 1, 2].map((at) => `m${at}=${urls[3 + at]}`).join();
  const create = async (at: number) => {
    const peerUrl = urls[3 + at] as string;
    const identity = {
      name: `m${at}`,
      "initial-cluster": cluster,
      "initial-advertise-peer-urls": peerUrl,
    };
    const member = new Member(urls[at] as string, {
      ...identity,
      "listen-peer-urls": peerUrl,
      "heartbeat-interval": "50",
      "election-timeout": "500",
      // This check would delay the addition of a member by five seconds.
      "strict-reconfig-check": "false",
      ...(isHidden && { "advertise-client-urls": hiddenUrl ?? (urls[6] as string) }),
    });
    const flags = Object.entries(identity).map(([name, value]) => `--${name}=${value}`);
    await ok(
      "snapshot",
      "restore",
      at < odd ? rotten : sound,
      "--data-dir",
      member.dataDir,
      ...flags,
    );
    return member;
  };
  const members = [await create(0), await create(1), await create(2)] as const;
  await Promise.all(members.map((member) => member.start()));
  return { members, early, all: `--endpoints=${members.map(({ url }) => url)}` };
}

/** Replaces the member's data with the other members'. */
async function rejoin(member: Member): Promise<void> {
  await member.stop();
  await rm(member.dataDir, { recursive: true });
  await member.start({ rejoin: "true" });
}

test("a member with wrong data is outvoted, and the majority is backed up instead", async () => {
  const { members } = await startCluster();
  const [odd, sound] = members;
  await sound.client.auth.userAdd("root", { password: "secret" });
  await sound.client.auth.userGrantRole("root", "root");
  await sound.client.auth.enable();
  const { code, err } = await odd.backUp("--user=root:secret");
  expect([code, err]).toEqual([
    0,
    expect.stringMatching(/^warning: used .* differs.*\nHint: .*repairs it.*\n$/),
  ]);
  expect([await names(), await restored()]).toEqual([
    [fullName(13)],
    expect.stringContaining(right),
  ]);
});

test("a wrong snapshot does not replace a file", async () => {
  const { members } = await startCluster();
  const path = newPath();
  const save = ({ url }: Member) => run("snapshot", "save", path, `--endpoints=${url}`);
  expect(await save(members[1])).toMatchObject({ code: 0, err: "" });
  expect(await save(members[0])).toMatchObject({
    code: 1,
    err: expect.stringContaining("differs"),
  });
  expect(await readFile(path, "latin1")).toContain(right);
  await ok("backup", "full", path, `--endpoints=${members[0].url}`);
  expect(await readFile(path, "latin1")).toContain(right);
});

test("a wrong increment is read again from the majority", async () => {
  const { members, early } = await startCluster();
  await mkdir(backups);
  await cp(early, join(backups, fullName(2)));
  expect((await members[0].backUp()).err).toContain("differs");
  expect(await names()).toEqual([fullName(2), incrementName(2, 13)]);
  expect(await restored()).toContain(right);
});

test("a compaction that passes the snapshot does not hide a wrong member", async () => {
  const { members } = await startCluster();
  const { snapshot } = Maintenance.prototype;
  using download = vi.spyOn(Maintenance.prototype, "snapshot");
  download.mockImplementation(async function* (this: Maintenance, options) {
    yield* snapshot.call(this, options);
    const { client } = members[1];
    await client.kv.compact((await client.put("busy", "x")).revision);
    await client.put("busy", "y");
  });
  const { code, err } = await members[0].backUp();
  expect([code, err]).toEqual([0, expect.stringMatching(/no majority.*compacted.*differs/s)]);
  expect(await restored()).toContain(right);
});

test("a confirmed chain is hashed again only after an election", async () => {
  const { members, all } = await startCluster({ odd: 0 });
  const extend = async () => {
    await members[1].client.put("more", "x");
    expect(await ok("backup", backups, all)).toMatchObject({ err: "" });
  };
  await extend();
  await members[1].client.kv.compact(14, { physical: true });
  await extend();
  using hashing = vi.spyOn(Maintenance.prototype, "hashKv");
  const termOf = async () => (await members[1].client.maintenance.status()).raftTerm;
  const term = await termOf();
  await extend();
  if (term === (await termOf())) expect(hashing).not.toHaveBeenCalled();
  await Promise.all(members.map((member) => member.stop()));
  await Promise.all(members.map((member) => member.start()));
  await extend();
  expect([hashing.mock.calls.length > 0, (await names()).length]).toEqual([true, 4]);
});

test.each([0, 10])(
  "a repair ends a chain that no majority has confirmed (%i later keys)",
  async (later) => {
    const { members } = await startCluster({ isHidden: true, later });
    const [odd] = members;
    expect((await odd.backUp()).err).toContain("no majority of the members has confirmed");
    await rejoin(odd);
    const { out, err } = await odd.backUp("--keep=1");
    expect([out, err]).toEqual([
      expect.stringMatching(/^Full backup [^\n]*\n$/),
      expect.stringContaining("rejected that chain"),
    ]);
    await odd.client.put("more", "x");
    expect((await odd.backUp("--keep=1")).out).toMatch(/^Increment [^\n]*\n$/);
    for (const words of [[], ["--to=3"]])
      expect(await restored(backups, ...words)).toContain(right);
    expect(await restored(backups, "--chain", fullName(3 + later))).toContain(wrong);
    expect((await ok("backup", "verify", backups)).out).toContain("rejected");
    expect((await ok("backup", "test-restore", backups)).err).toContain("no majority");
  },
);

test("a repair is noticed although a compaction has passed the end of the chain", async () => {
  const [odd] = (await startCluster({ isHidden: true })).members;
  await odd.backUp();
  await rejoin(odd);
  await odd.client.kv.compact((await odd.client.put("more", "x")).revision);
  expect((await odd.backUp()).err).toContain("rejected that chain");
  expect(await restored()).toContain(right);
});

test("a rejected chain on S3 is not restored, even if no new one could be saved", async () => {
  const mock = await MockS3.start(folder);
  onTestFinished(() => mock.close());
  backups = "s3://bucket/prod";
  const { members, all } = await startCluster({ isHidden: true });
  const [odd, sound] = members;
  await sound.backUp();
  await sound.client.put("more", "x");
  mock.clockOffsetMs = 60_000;
  await odd.backUp("full");
  mock.fault = ({ operation, key }) =>
    operation === "put" && !key.endsWith(".rejected") ? refusal(403, "AccessDenied") : undefined;
  expect((await run("backup", backups, all, "--keep=1")).code).toBe(1);
  expect(mock.keys().filter((key) => !key.endsWith(".unconfirmed"))).toEqual(
    [13, 14].map((at) => `prod/${fullName(at)}`).concat(`prod/${fullName(14)}.rejected`),
  );
  for (const words of [
    ["backup", "test-restore"],
    ["restore", `--snapshot=${newPath()}`],
  ])
    expect(await run(...words, backups)).toMatchObject({
      code: 1,
      err: expect.stringContaining("is rejected"),
    });
  expect(await restored(backups, "--to=13")).toContain(right);
});

test("a member that disputes a backup suspends retention", async () => {
  const { members } = await startCluster();
  const [odd, sound, third] = members;
  await sound.backUp();
  await third.stop();
  await expect.poll(() => sound.client.put("more", "x")).toBeDefined();
  expect((await odd.backUp("full")).err).toContain("a member has other data");
  expect((await odd.backUp("--keep=1")).out).not.toContain("Deleted");
  await third.start();
  expect((await odd.backUp("--keep=1")).err).toContain("rejected that chain");
  expect(await restored()).toContain(right);
});

test("a backup passes over an endpoint that is down and one that hangs", async () => {
  const { members } = await startCluster({ odd: 0 });
  const silent = createServer((socket) => socket.on("error", () => {}).resume());
  await once(silent.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => void silent.close());
  await members[0].stop();
  const urls = [
    `127.0.0.1:${(silent.address() as AddressInfo).port}`,
    members[0].url,
    members[1].url,
  ];
  for (const kind of ["Full backup", "Increment"]) {
    await expect.poll(() => members[1].client.put("more", "x")).toBeDefined();
    const { out, err } = await ok(
      "backup",
      backups,
      `--endpoints=${urls}`,
      "--dial-timeout=500ms",
      "--command-timeout=2s",
    );
    expect([out, err]).toEqual([
      expect.stringContaining(kind),
      expect.stringMatching(/^(warning: used .*\n){2}$/),
    ]);
  }
});

test("a backup leaves a member that hangs after it has accepted the request", async () => {
  const { all } = await startCluster({ odd: 0 });
  const { promise, reject } = withResolvers<never>();
  using hang = vi.spyOn(MemberSnapshots.prototype, "open").mockReturnValueOnce(promise);
  using timers = vi.spyOn(globalThis, "setInterval");
  const result = ok("backup", backups, all);
  await expect.poll(() => hang).toHaveBeenCalled();
  using _ = vi.spyOn(Kv.prototype, "count").mockRejectedValueOnce(new Error("timed out"));
  timers.mock.calls.findLast(([, ms]) => ms === 5_000)?.[0]();
  expect((await result).err).toContain("stopped sending");
  reject(new Error("the test has ended"));
});

test("a member of another cluster does not vote", async () => {
  const foreign = await startCluster({ odd: 0 });
  const hiddenUrl = foreign.members.map(({ url }) => url).join();
  const { members } = await startCluster({ isHidden: true, hiddenUrl });
  expect((await members[0].backUp()).err).toMatch(/^warning: no majority[^\n]*\n$/);
});

test("an endpoint of another cluster is reported, and never backed up", async () => {
  const [{ members }, foreign] = [await startCluster({ odd: 0 }), await startSingle()];
  const [a, b, other] = [members[0].url, members[1].url, foreign.url];
  const tie = await run("backup", backups, `--endpoints=${[other, a]}`);
  expect([tie.code, await names()]).toEqual([1, []]);
  expect(tie.err).toMatch(/different clusters: \w+ at \S+; \w+ at /);
  for (const urls of [
    [other, a, b],
    [a, b, other],
  ]) {
    const endpoints = `--endpoints=${urls}`;
    const { err } = await ok("backup", backups, endpoints);
    expect([err, await names()]).toEqual([
      expect.stringContaining(`instead of ${other}: it belongs to cluster`),
      [fullName(13)],
    ]);
    expect(await run("cluster", "health", endpoints)).toMatchObject({
      code: 1,
      out: expect.stringMatching(/^FAILED +endpoints .*\n.* is in cluster \w+, not /),
    });
    expect((await ok("cluster", "status", endpoints)).out).toContain("is in cluster");
  }
});

test("a voter is preferred to a learner", async () => {
  const [voter] = (await startCluster({ odd: 0 })).members;
  const [url, peerUrl] = (await freePorts(2)).map((port) => `http://127.0.0.1:${port}`) as [
    string,
    string,
  ];
  const add = () => voter.client.cluster.memberAdd([peerUrl], { learner: true });
  const { members } = await vi.waitFor(add, { timeout: 30_000, interval: 250 });
  const learner = new Member(url, {
    name: "learner",
    "initial-cluster": members.map((one) => `${one.name || "learner"}=${one.peerUrls}`).join(),
    "initial-cluster-state": "existing",
    "initial-advertise-peer-urls": peerUrl,
    "listen-peer-urls": peerUrl,
  });
  await learner.start();
  expect(await ok("backup", backups, `--endpoints=${url},${voter.url}`)).toMatchObject({ err: "" });
});

test("without a quorum, a backup names the command that saves the survivor", async () => {
  const { members, all } = await startCluster({ odd: 0 });
  const [first, survivor, third] = members;
  await ok("backup", backups, all);
  await Promise.all([first.stop(), third.stop()]);
  await expect.poll(async () => (await survivor.client.maintenance.status()).leader).toBe(0n);
  const [path, soon] = [newPath(), "--command-timeout=1s"];
  for (const words of [[backups], ["full", path]]) {
    await expect
      .poll(async () => (await run("backup", ...words, all, soon)).err)
      .toMatch(/^Error: no quorum.*(\n {2}http.*){3}\nHint: start .*snapshot save.*--data-dir/);
  }
  const { err } = await ok("snapshot", "save", path, `--endpoints=${survivor.url}`, soon);
  expect(err).toContain("warning: the member has no leader");
  expect(await readFile(path, "latin1")).toContain(right);
});

test("a full backup carries a warning until a majority has confirmed it", async () => {
  const [odd, sound, third] = (await startCluster()).members;
  const warnings = async () => {
    const commands = [
      ["backup", "verify"],
      ["backup", "test-restore"],
      ["restore", `--snapshot=${newPath()}`],
    ];
    const results = [];
    for (const words of commands) results.push(await ok(...words, backups));
    return results.filter(({ out, err }) => (out + err).includes("no majority")).length;
  };
  await third.stop();
  await expect.poll(() => odd.client.put("more", "x")).toBeDefined();
  await sound.backUp();
  expect(await warnings()).toBe(3);
  await third.start();
  await sound.backUp();
  expect([await warnings(), (await names()).length]).toEqual([0, 1]);
});

test("retention deletes the mark of an unconfirmed backup with it", async () => {
  const [member] = (await startCluster({ odd: 0, isHidden: true })).members;
  await member.backUp();
  await member.client.put("more", "x");
  await member.backUp("full");
  await utimes(join(backups, fullName(13)), 0, 0);
  await member.backUp("--keep=1");
  expect(await names()).toEqual([fullName(14), `${fullName(14)}.unconfirmed`]);
});

test.each([
  ["is behind the chain", "put", 0],
  ["has reused the revisions", "put", 3],
  ["has reused the revision of a delete", "delete", 3],
])("a cluster that has lost writes and %s gets a new chain", async (_, lost, reused) => {
  const member = await startSingle();
  const copy = newPath();
  for (const key of ["kept", "deleted"]) await member.client.put(key, "kept value");
  await member.stop();
  await cp(member.dataDir, copy, { recursive: true });
  await member.start();
  await member.backUp();
  await (lost === "put" ? member.client.put("key", "lost value") : member.client.delete("deleted"));
  await member.backUp();
  await member.stop();
  await rm(member.dataDir, { recursive: true });
  await cp(copy, member.dataDir, { recursive: true });
  // The copy has also lost the term, which a loss of the last entries would have kept.
  await member.start();
  await member.stop();
  await member.start();
  for (let i = 0; i < reused; i++) await member.client.put("key", "new value");
  expect((await member.backUp("--keep=1")).err).toContain("rejected that chain");
  expect(await restored()).not.toContain("lost value");
  await member.client.put("key", "last value");
  expect((await member.backUp("--keep=1")).out).toMatch(/^Increment [^\n]*\n$/);
  expect(await restored()).toContain("last value");
  expect(await names()).toContain(incrementName(3, 4));
});

test("a cluster that was founded again with the same ID is refused in any term", async () => {
  const first = await startSingle();
  await first.client.put("key", "value");
  await first.backUp();
  const second = await startSingle();
  await second.stop();
  await second.start();
  for (const value of ["", "other"]) {
    if (value) await second.client.put("key", value);
    expect([(await second.backUp()).code, await names()]).toEqual([1, [fullName(2)]]);
  }
});
