// Tests which endpoint a backup reads from when some are down, hang, are learners or belong to
// another cluster.

import { once } from "node:events";
import { readFile } from "node:fs/promises";
import { type AddressInfo, createServer } from "node:net";
import { afterEach, beforeEach, expect, onTestFinished, test, vi } from "vitest";
import { BackupWorld, Member, ok, right, run } from "../../../test/support/backup-world.ts";
import { freePorts } from "../../../test/support/free-ports.mjs";
import { withResolvers } from "../../base/async/with-resolvers.ts";
import { patience } from "../../base/testing/patience.ts";
import { Kv } from "../../client/kv/kv.ts";
import { fullName } from "../../operations/backup/backup-names.ts";
import { MemberSnapshots } from "../../store/member/snapshot/member-snapshots.ts";

let world: BackupWorld;
beforeEach(() => {
  world = new BackupWorld();
});
afterEach(() => world.close());

test("a backup passes over an endpoint that is down and one that hangs", async () => {
  const { members } = await world.startCluster({ odd: 0 });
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
      world.backups,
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
  const { all } = await world.startCluster({ odd: 0 });
  const { promise, reject } = withResolvers<never>();
  using hang = vi.spyOn(MemberSnapshots.prototype, "open").mockReturnValueOnce(promise);
  using timers = vi.spyOn(globalThis, "setInterval");
  const result = ok("backup", world.backups, all);
  await expect.poll(() => hang).toHaveBeenCalled();
  using _ = vi.spyOn(Kv.prototype, "count").mockRejectedValueOnce(new Error("timed out"));
  timers.mock.calls.findLast(([, ms]) => ms === 5_000)?.[0]();
  expect((await result).err).toContain("stopped sending");
  reject(new Error("the test has ended"));
});

test("an endpoint of another cluster is reported, and never backed up", async () => {
  const [{ members }, foreign] = [await world.startCluster({ odd: 0 }), await world.startSingle()];
  const [a, b, other] = [members[0].url, members[1].url, foreign.url];
  const tie = await run("backup", world.backups, `--endpoints=${[other, a]}`);
  expect([tie.code, await world.names()]).toEqual([1, []]);
  expect(tie.err).toMatch(/different clusters: \w+ at \S+; \w+ at /);
  for (const urls of [
    [other, a, b],
    [a, b, other],
  ]) {
    const endpoints = `--endpoints=${urls}`;
    const { err } = await ok("backup", world.backups, endpoints);
    expect([err, await world.names()]).toEqual([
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
  const [voter] = (await world.startCluster({ odd: 0 })).members;
  const [url, peerUrl] = (await freePorts(2)).map((port) => `http://127.0.0.1:${port}`) as [
    string,
    string,
  ];
  const add = () => voter.client.cluster.memberAdd([peerUrl], { learner: true });
  const { members } = await vi.waitFor(add, { ...patience, interval: 250 });
  const learner = new Member(world, url, {
    name: "learner",
    "initial-cluster": members.map((one) => `${one.name || "learner"}=${one.peerUrls}`).join(),
    "initial-cluster-state": "existing",
    "initial-advertise-peer-urls": peerUrl,
    "listen-peer-urls": peerUrl,
  });
  await learner.start();
  expect(await ok("backup", world.backups, `--endpoints=${url},${voter.url}`)).toMatchObject({
    err: "",
  });
});

test("without a quorum, a backup names the command that saves the survivor", async () => {
  const { members, all } = await world.startCluster({ odd: 0 });
  const [first, survivor, third] = members;
  await ok("backup", world.backups, all);
  await Promise.all([first.stop(), third.stop()]);
  await expect.poll(async () => (await survivor.client.maintenance.status()).leader).toBe(0n);
  const [path, soon] = [world.newPath(), "--command-timeout=1s"];
  for (const words of [[world.backups], ["full", path]]) {
    await expect
      .poll(async () => (await run("backup", ...words, all, soon)).err)
      .toMatch(/^Error: no quorum.*(\n {2}http.*){3}\nHint: start .*snapshot save.*--data-dir/);
  }
  const { err } = await ok("snapshot", "save", path, `--endpoints=${survivor.url}`, soon);
  expect(err).toContain("warning: the member has no leader");
  expect(await readFile(path, "latin1")).toContain(right);
});
