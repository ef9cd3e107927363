// Checks that real Patroni, with its default timeouts, does not demote a real PostgreSQL primary when
// the member that it uses is cut off from the others. etcd is the control.
import { execFile } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";
import { test } from "vitest";
import { condaPrograms } from "../../deploy/conda.mjs";
import { startCluster } from "../../support/cluster.mjs";
import { freePorts } from "../../support/free-ports.mjs";
import { dieWithParent } from "../../support/loop-disk.mjs";
import { spawnServer } from "../../support/servers.mjs";
import { until } from "../../support/until.mjs";
import { binary } from "../binaries.mjs";
import { faults } from "./faults.mjs";
import { installPython } from "./install.mjs";

/** This is longer than the lock's TTL of 30 s. */
const cutMs = 35_000;
/** PostgreSQL refuses to run as root. The PID namespace ends it together with Patroni. */
const isolated = ["unshare", "--map-user=nobody", "--ipc", "--pid", "--mount-proc", "--kill-child"];
const postgresFolder = condaPrograms({ postgresql: "15.18" });
const pythons = { v3: installPython("patroni-3.0"), v4: installPython("patroni-4.0") };

test.concurrent.for(["portal", "etcd"])(
  "the primary stays primary when its member is cut off: %s",
  async (kind, { expect, onTestFinished }) => {
    const cluster = await startCluster({ kinds: [kind, kind, kind], etcdBinary: binary("etcd") });
    onTestFinished(() => cluster.stop());
    await cluster.network.identifyProcesses(cluster.members);
    const [leader, follower] = [await cluster.leader(), await cluster.follower()];
    const primaries = await Promise.all(
      Object.keys(pythons).map((scope) => startPrimary(scope, follower, onTestFinished)),
    );
    // A demotion restarts PostgreSQL, and a lock that was lost has a new revision.
    const stateOf = async ({ scope, query }) => {
      const { kvs } = await leader.client.call("range", {
        key: Buffer.from(`/service/${scope}/leader`),
      });
      const server = await query("select pg_is_in_recovery(), pg_postmaster_start_time()");
      return { server, lockRevision: kvs[0]?.createRevision };
    };
    const before = await Promise.all(primaries.map(stateOf));
    const logStarts = primaries.map(({ patroni }) => patroni.output.length);

    faults["A follower is cut off from its peers"].inject({ cluster, follower });
    await sleep(cutMs);

    for (const [at, primary] of primaries.entries()) {
      const log = primary.patroni.output.slice(logStarts[at]);
      expect.soft(log, primary.scope).not.toMatch(/demot/i);
      expect.soft(log, primary.scope).toContain("Selected new etcd server");
      expect.soft(await stateOf(primary), primary.scope).toEqual(before[at]);
      expect.soft(await primary.query("create table written ()")).toBe("CREATE TABLE");
    }
  },
);

/** Patroni starts on `member`, and learns the other members from it. */
async function startPrimary(scope, member, defer) {
  const folder = mkdtempSync(join(tmpdir(), "portal-patroni-"));
  defer(() => rmSync(folder, { recursive: true, maxRetries: 10 }));
  const [api, database] = (await freePorts(2)).map((port) => `127.0.0.1:${port}`);
  const config = {
    scope,
    name: "primary",
    etcd3: { host: member.endpoint },
    restapi: { listen: api, connect_address: api },
    watchdog: { mode: "off" },
    bootstrap: {
      dcs: { ttl: 30, loop_wait: 10, retry_timeout: 10 },
      initdb: ["no-sync", { locale: "C" }],
    },
    postgresql: {
      listen: database,
      connect_address: database,
      bin_dir: postgresFolder,
      data_dir: join(folder, "data"),
      pgpass: join(folder, "pgpass"),
      authentication: { superuser: { username: "postgres" }, replication: { username: "replica" } },
      parameters: { unix_socket_directories: "", dynamic_shared_memory_type: "mmap" },
    },
  };
  const file = join(folder, "patroni.yaml");
  writeFileSync(file, JSON.stringify(config));
  const command = [...dieWithParent, ...isolated, ...pythons[scope], "-m", "patroni", file];
  const patroni = spawnServer({ name: "patroni", command });
  defer(() => patroni.kill());
  await until(
    () => `Patroni has no primary:\n${patroni.output}`,
    () => patroni.output.includes("the leader with the lock"),
  );
  const query = (sql) =>
    promisify(execFile)(join(postgresFolder, "psql"), [
      "-XAtc",
      sql,
      `postgres://postgres@${database}`,
    ]).then(
      ({ stdout }) => stdout.trim(),
      ({ message }) => message,
    );
  return { scope, patroni, query };
}
