import { cp, mkdir, readFile, rm, utimes } from "node:fs/promises";
import { join } from "node:path";
import { afterEach, beforeEach, expect, onTestFinished, test, vi } from "vitest";
import {
  BackupWorld,
  type Member,
  ok,
  right,
  run,
  wrong,
} from "../../../test/support/backup-world.ts";
import { Maintenance } from "../../client/maintenance.ts";
import { fullName, incrementName } from "../../operations/backup/backup-names.ts";
import { MockS3, refusal } from "../../operations/backup/s3/testing/mock-s3.ts";

let world: BackupWorld;
beforeEach(() => {
  world = new BackupWorld();
});
afterEach(() => world.close());

test("a member with wrong data is outvoted, and the majority is backed up instead", async () => {
  const { members } = await world.startCluster();
  const [odd, sound] = members;
  await sound.client.auth.userAdd("root", { password: "secret" });
  await sound.client.auth.userGrantRole("root", "root");
  await sound.client.auth.enable();
  const { code, err } = await odd.backUp("--user=root:secret");
  expect([code, err]).toEqual([
    0,
    expect.stringMatching(/^warning: used .* differs.*\nHint: .*repairs it.*\n$/),
  ]);
  expect([await world.names(), await world.restored()]).toEqual([
    [fullName(13)],
    expect.stringContaining(right),
  ]);
});

test("a wrong snapshot does not replace a file", async () => {
  const { members } = await world.startCluster();
  const path = world.newPath();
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
  const { members, early } = await world.startCluster();
  await mkdir(world.backups);
  await cp(early, join(world.backups, fullName(2)));
  expect((await members[0].backUp()).err).toContain("differs");
  expect(await world.names()).toEqual([fullName(2), incrementName(2, 13)]);
  expect(await world.restored()).toContain(right);
});

test("a compaction that passes the snapshot does not hide a wrong member", async () => {
  const { members } = await world.startCluster();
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
  expect(await world.restored()).toContain(right);
});

test("a confirmed chain is hashed again only after an election", async () => {
  const { members, all } = await world.startCluster({ odd: 0 });
  const extend = async () => {
    await members[1].client.put("more", "x");
    expect(await ok("backup", world.backups, all)).toMatchObject({ err: "" });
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
  expect([hashing.mock.calls.length > 0, (await world.names()).length]).toEqual([true, 4]);
});

test.each([0, 10])(
  "a repair ends a chain that no majority has confirmed (%i later keys)",
  async (later) => {
    const { members } = await world.startCluster({ isHidden: true, later });
    const [odd] = members;
    expect((await odd.backUp()).err).toContain("no majority of the members has confirmed");
    await odd.rejoin();
    const { out, err } = await odd.backUp("--keep=1");
    expect([out, err]).toEqual([
      expect.stringMatching(/^Full backup [^\n]*\n$/),
      expect.stringContaining("rejected that chain"),
    ]);
    await odd.client.put("more", "x");
    expect((await odd.backUp("--keep=1")).out).toMatch(/^Increment [^\n]*\n$/);
    for (const words of [[], ["--to=3"]]) expect(await world.restored(...words)).toContain(right);
    expect(await world.restored("--chain", fullName(3 + later))).toContain(wrong);
    expect((await ok("backup", "verify", world.backups)).out).toContain("rejected");
    expect((await ok("backup", "test-restore", world.backups)).err).toContain("no majority");
  },
);

test("a repair is noticed although a compaction has passed the end of the chain", async () => {
  const [odd] = (await world.startCluster({ isHidden: true })).members;
  await odd.backUp();
  await odd.rejoin();
  await odd.client.kv.compact((await odd.client.put("more", "x")).revision);
  expect((await odd.backUp()).err).toContain("rejected that chain");
  expect(await world.restored()).toContain(right);
});

test("a rejected chain on S3 is not restored, even if no new one could be saved", async () => {
  const mock = await MockS3.start(world.folder);
  onTestFinished(() => mock.close());
  world.backups = "s3://bucket/prod";
  const { members, all } = await world.startCluster({ isHidden: true });
  const [odd, sound] = members;
  await sound.backUp();
  await sound.client.put("more", "x");
  mock.clockOffsetMs = 60_000;
  await odd.backUp("full");
  mock.fault = ({ operation, key }) =>
    operation === "put" && !key.endsWith(".rejected") ? refusal(403, "AccessDenied") : undefined;
  expect((await run("backup", world.backups, all, "--keep=1")).code).toBe(1);
  expect(mock.keys().filter((key) => !key.endsWith(".unconfirmed"))).toEqual(
    [13, 14].map((at) => `prod/${fullName(at)}`).concat(`prod/${fullName(14)}.rejected`),
  );
  for (const words of [
    ["backup", "test-restore"],
    ["restore", `--snapshot=${world.newPath()}`],
  ])
    expect(await run(...words, world.backups)).toMatchObject({
      code: 1,
      err: expect.stringContaining("is rejected"),
    });
  expect(await world.restored("--to=13")).toContain(right);
});

test("a member that disputes a backup suspends retention", async () => {
  const { members } = await world.startCluster();
  const [odd, sound, third] = members;
  await sound.backUp();
  await third.stop();
  await expect.poll(() => sound.client.put("more", "x")).toBeDefined();
  expect((await odd.backUp("full")).err).toContain("a member has other data");
  expect((await odd.backUp("--keep=1")).out).not.toContain("Deleted");
  await third.start();
  expect((await odd.backUp("--keep=1")).err).toContain("rejected that chain");
  expect(await world.restored()).toContain(right);
});

test("a member of another cluster does not vote", async () => {
  const foreign = await world.startCluster({ odd: 0 });
  const hiddenUrl = foreign.members.map(({ url }) => url).join();
  const { members } = await world.startCluster({ isHidden: true, hiddenUrl });
  expect((await members[0].backUp()).err).toMatch(/^warning: no majority[^\n]*\n$/);
});

test("a full backup carries a warning until a majority has confirmed it", async () => {
  const [odd, sound, third] = (await world.startCluster()).members;
  const warnings = async () => {
    const commands = [
      ["backup", "verify"],
      ["backup", "test-restore"],
      ["restore", `--snapshot=${world.newPath()}`],
    ];
    const results = [];
    for (const words of commands) results.push(await ok(...words, world.backups));
    return results.filter(({ out, err }) => (out + err).includes("no majority")).length;
  };
  await third.stop();
  await expect.poll(() => odd.client.put("more", "x")).toBeDefined();
  await sound.backUp();
  expect(await warnings()).toBe(3);
  await third.start();
  await sound.backUp();
  expect([await warnings(), (await world.names()).length]).toEqual([0, 1]);
});

test("retention deletes the mark of an unconfirmed backup with it", async () => {
  const [member] = (await world.startCluster({ odd: 0, isHidden: true })).members;
  await member.backUp();
  await member.client.put("more", "x");
  await member.backUp("full");
  await utimes(join(world.backups, fullName(13)), 0, 0);
  await member.backUp("--keep=1");
  expect(await world.names()).toEqual([fullName(14), `${fullName(14)}.unconfirmed`]);
});

test.each([
  ["is behind the chain", "put", 0],
  ["has reused the revisions", "put", 3],
  ["has reused the revision of a delete", "delete", 3],
])("a cluster that has lost writes and %s gets a new chain", async (_, lost, reused) => {
  const member = await world.startSingle();
  const copy = world.newPath();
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
  expect(await world.restored()).not.toContain("lost value");
  await member.client.put("key", "last value");
  expect((await member.backUp("--keep=1")).out).toMatch(/^Increment [^\n]*\n$/);
  expect(await world.restored()).toContain("last value");
  expect(await world.names()).toContain(incrementName(3, 4));
});

test("a cluster that was founded again with the same ID is refused in any term", async () => {
  const first = await world.startSingle();
  await first.client.put("key", "value");
  await first.backUp();
  const second = await world.startSingle();
  await second.stop();
  await second.start();
  for (const value of ["", "other"]) {
    if (value) await second.client.put("key", value);
    expect([(await second.backUp()).code, await world.names()]).toEqual([1, [fullName(2)]]);
  }
});
