// Restores the store of a cluster with the real restic. test/deploy/restore.test.mjs covers whole servers.

import { spawnSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { expect, onTestFinished, test, vi } from "vitest";
import { freePorts } from "../../../test/support/free-ports.mjs";
import { ignoreStalls } from "../../../test/support/ignore-stalls.ts";
import { portalScript } from "../../../test/support/servers.mjs";
import type { Client } from "../../client/client.ts";
import { Portal } from "../../portal.ts";
import { keys, plannerElection } from "../../scheduler/shared/model/keys.ts";
import { ClientStore } from "../../scheduler/shared/store/client-store.ts";
import { fetchSnapshot } from "../backup/fetch-snapshot.ts";
import { settingsPath } from "../setup/layout.ts";
import { MemoryHost } from "../setup/testing/memory-host.ts";
import { backUpServer } from "./back-up-server.ts";
import { Repository } from "./repository.ts";
import {
  describeLackingData,
  finishRestore,
  planServerRestore,
  restoreStore,
} from "./restore-server.ts";
import { serverFiles } from "./server-files.ts";
import { createTestRepository } from "./testing/test-repository.ts";

ignoreStalls();

const hasPrograms = ["restic", "setpriv"].every((name) => !spawnSync(name, ["--help"]).error);
const fast = { "unsafe-no-fsync": "true" };

async function startThree(folder: string): Promise<Portal[]> {
  const urls = (await freePorts(3)).map((port) => `http://127.0.0.1:${port}`);
  const cluster = urls.map((url, at) => `m${at}=${url}`).join();
  const start = (url: string, at: number) => {
    const peer = { "listen-peer-urls": url, "initial-advertise-peer-urls": url };
    const flags = { ...fast, ...peer, name: `m${at}`, "initial-cluster": cluster };
    return Portal.start({ dataDir: join(folder, `m${at}`), flags });
  };
  return Promise.all(urls.map(start));
}

async function putWithLease(client: Client, key: string): Promise<void> {
  const lease = await client.lease({ ttlMs: 3_600_000 });
  await client.put(key, "{}", { lease: lease.id });
  lease.release();
}

test.skipIf(!hasPrograms)(
  "the store of three voters returns as one member without their leases",
  async () => {
    const folder = mkdtempSync(join(tmpdir(), "portal-restore-server-"));
    onTestFinished(() => rmSync(folder, { recursive: true }));
    const files = serverFiles(join(folder, "agent"));
    const repository = new Repository(createTestRepository(folder));
    const members = await startThree(folder);
    const old = (members[0] as Portal).client;
    const before = await old.cluster.memberList();
    try {
      for (const key of [keys.agent("three"), `${plannerElection}/1`]) await putWithLease(old, key);
      await old.put(keys.data("shop"), JSON.stringify({ agent: "three", identity: "three" }));
      await backUpServer(
        { agent: "one", identity: "one", cluster: "old", files },
        {
          ...{ store: new ClientStore(old), repository, settingsPaths: [], warn() {} },
          saveStore: (path) => fetchSnapshot(old, path, { archive: true }, () => {}),
          runInWorker: () => expect.unreachable(),
        },
      );
    } finally {
      await Promise.all(members.map((member) => member.close()));
    }

    const [host, dataDir] = [new MemoryHost(), join(folder, "restored")];
    host.files.set("/etc/default/portal", `ETCD_DATA_DIR=${dataDir}`);
    for (const snapshot of await repository.list())
      await repository.download(snapshot, files.download);
    vi.stubEnv("PATH", `${dirname(portalScript)}:${process.env.PATH}`);
    onTestFinished(() => void vi.unstubAllEnvs());
    await restoreStore(host, join(files.download, files.store));
    await using portal = await Portal.start({ dataDir, flags: fast });
    const { client } = portal;
    const after = await client.cluster.memberList();
    expect([before.members.length, after.members.length]).toEqual([3, 1]);
    expect(after.header.clusterId).not.toBe(before.header.clusterId);
    await putWithLease(client, keys.agent("one"));
    expect(await finishRestore(client, "one", files)).toEqual([
      expect.stringMatching(/revoked after the backup work again.*portal token list/),
      expect.stringMatching(/^shop waits for three.*portal data restore shop/),
    ]);
    const { entries } = await new ClientStore(client).read([
      "scheduler/agents/",
      `${plannerElection}/`,
    ]);
    expect(entries.map(({ key }) => key)).toEqual([keys.agent("one")]);
  },
);

test("the refusals of a restore name everything that the next attempt needs", async () => {
  const host = new MemoryHost();
  host.running.clear();
  const list = async () => ["one", "two"].map((hostname) => ({ hostname, tags: ["store"] }));
  const repository = { list } as unknown as Repository;
  const plan = () =>
    planServerRestore({}, { host, repository, connect: () => expect.unreachable() });
  await expect(plan()).rejects.toMatchObject({
    hint: expect.stringMatching(/--name.*--private-address/),
  });
  host.files.set(settingsPath("agent"), "");
  await expect(plan()).rejects.toMatchObject({ hint: expect.stringContaining("apt purge portal") });
});

test("a restore announces the apps that its backup lacks", async () => {
  const backup = (day: number, hostname: string, ...apps: string[]) => ({
    ...{ short_id: "", paths: [], hostname, time: `2026-01-${day}T00:00:00Z` },
    tags: apps.map((app) => `data=${app}`),
  });
  const chosen = backup(20, "one", "blog");
  const all = [
    backup(10, "one", "old"),
    backup(19, "one", "blog", "shop"),
    backup(19, "two", "wiki"),
  ];
  const repository = { list: async () => [...all, chosen] } as unknown as Repository;
  expect(await describeLackingData(repository, chosen)).toEqual([
    expect.stringMatching(/lacks the data of shop.*2026-01-19.*portal data restore shop/),
  ]);
});
