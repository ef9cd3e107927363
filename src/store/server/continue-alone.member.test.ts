// Recovers clusters of real members from one survivor, and lets the lost members return.

import { cp, mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { freePorts } from "../../../test/support/free-ports.mjs";
import { ignoreStalls } from "../../../test/support/ignore-stalls.ts";
import { silentLogger } from "../../base/log/logger.ts";
import { Client } from "../../client/client.ts";
import type { FlagName } from "../config/flags/flag-table.ts";
import { buildServerConfig } from "../config/server-config.ts";
import { continueAlone } from "./continue-alone.ts";
import { MemberRemovedError } from "./member-removed-error.ts";
import { startServer } from "./start-server.ts";

ignoreStalls();

async function openWorld() {
  const folder = await mkdtemp(join(tmpdir(), "portal-alone-"));
  onTestFinished(() => rm(folder, { recursive: true, force: true }));
  const urls = (await freePorts(4)).map((port) => `http://127.0.0.1:${port}`);
  const start = async (index: number, peers: number[], state: string, data = `m${index}`) => {
    const flags = new Map<FlagName, string>([
      ["name", `m${index}`],
      ["data-dir", join(folder, data)],
      ["listen-client-urls", "http://127.0.0.1:0"],
      ["listen-native-urls", ""],
      ["listen-peer-urls", `${urls[index]}`],
      ["initial-advertise-peer-urls", `${urls[index]}`],
      ["initial-cluster", peers.map((peer) => `m${peer}=${urls[peer]}`).join()],
      ["initial-cluster-state", state],
      ["heartbeat-interval", "20"],
      ["election-timeout", "200"],
      // A sync on a busy disk can outlast this election timeout.
      ["unsafe-no-fsync", "true"],
      ["strict-reconfig-check", "false"],
    ]);
    const server = await startServer(buildServerConfig("portal", flags).config, silentLogger);
    const client = new Client({ endpoints: server.clientUrls, timeoutMs: 60_000 });
    const failure = server.failure.catch((error: unknown) => error);
    let closing: Promise<void> | undefined;
    const stop = () => (closing ??= client.close().then(() => server.close()));
    onTestFinished(stop);
    return { client, failure, stop };
  };
  const recover = async (index: number) => {
    await cp(join(folder, `m${index}`), join(folder, "copy"), { recursive: true });
    await continueAlone(join(folder, "copy"), async (endpoints) => {
      await using client = new Client({ endpoints, timeoutMs: 60_000 });
      await client.put("edited", "yes");
    });
  };
  return { folder, urls, start, recover };
}

async function keysOf(client: Client): Promise<string[]> {
  const keys = ["before", "edited", "unseen", "after"];
  const found = await Promise.all(keys.map((key) => client.get(key, { serializable: true })));
  return keys.filter((_, index) => found[index]);
}

test("a survivor continues above the revisions of the lost members, which exit when they return", async () => {
  const { urls, start, recover } = await openWorld();
  const all = [0, 1, 2];
  const [first, second, third] = await Promise.all([
    start(0, all, "new"),
    start(1, all, "new"),
    start(2, all, "new"),
  ]);
  await first.client.put("before", "1");
  await first.stop();
  for (let count = 0; count < 10; count++) await second.client.update("unseen", () => `${count}`);
  const lost = (await second.client.kv.count("unseen")).header;
  await recover(0);

  // The other two members still run, and have a quorum.
  let survivor = await start(0, [0], "existing", "copy");
  expect(await second.failure).toBeInstanceOf(MemberRemovedError);
  expect(await third.failure).toBeInstanceOf(MemberRemovedError);
  const { header } = await survivor.client.kv.count("before");
  expect(header.clusterId).toBe(lost.clusterId);
  expect(header.revision).toBeGreaterThan(lost.revision);
  await survivor.client.put("after", "1");
  expect(await keysOf(survivor.client)).toEqual(["before", "edited", "after"]);

  const { member } = await survivor.client.cluster.memberAdd([`${urls[3]}`], { learner: true });
  const joined = await start(3, [0, 3], "existing");
  await survivor.client.cluster.memberPromote(member.id);
  await expect.poll(async () => (await joined.client.maintenance.status()).isLearner).toBe(false);
  await survivor.stop();
  survivor = await start(0, [0], "existing", "copy");
  expect((await survivor.client.cluster.memberList()).members).toHaveLength(2);
  const [own, other] = await Promise.all([survivor, joined].map((it) => it.client.get("after")));
  expect(other).toEqual(own);
  const hashes = await Promise.all(
    [survivor, joined].map(({ client }) => client.maintenance.hashKv(own?.modRevision)),
  );
  expect(hashes[1]?.hash).toBe(hashes[0]?.hash);
});

test("a learner continues without its only voter, which exits when it returns", async () => {
  const { urls, start, recover } = await openWorld();
  const voter = await start(0, [0], "new");
  await voter.client.put("before", "1");
  await voter.client.cluster.memberAdd([`${urls[1]}`], { learner: true });
  await (await start(1, [0, 1], "existing")).stop();
  await recover(1);
  const survivor = await start(1, [1], "existing", "copy");
  expect(await voter.failure).toBeInstanceOf(MemberRemovedError);
  await survivor.client.put("after", "1");
  expect(await keysOf(survivor.client)).toEqual(["before", "edited", "after"]);
});

test("a survivor that loses its database does not replay its log to the old revisions", async () => {
  const { folder, start, recover } = await openWorld();
  await (await start(0, [0], "new")).stop();
  await recover(0);
  for (const name of ["db", "tables"])
    await rm(join(folder, "copy/member", name), { recursive: true });
  await expect(start(0, [0], "new", "copy")).rejects.toThrow("the log relies on a database");
});
