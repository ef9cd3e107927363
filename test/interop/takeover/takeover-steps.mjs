// Provides the data, servers and checks that the tests of takeovers share.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { createHash } from "node:crypto";
import { existsSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { ctl, putLoad, putUsers } from "../../support/etcd/snapshot-load.mjs";
import { connect } from "../../support/etcd-client.mjs";
import { freePorts } from "../../support/free-ports.mjs";
import { startEtcd, startPortal } from "../../support/servers.mjs";
import { binary } from "../binaries.mjs";
import { temporaryPaths } from "../fixtures.mjs";

const newPath = temporaryPaths("takeover");
export const command = [fileURLToPath(new URL("../../../bin/etcd", import.meta.url))];
export const portal = fileURLToPath(new URL("../../../bin/portal", import.meta.url));

export async function takeOver(end, args = []) {
  const location = await newLocation();
  const etcd = await startEtcd({ ...location, binary: binary("etcd"), args });
  let wanted;
  try {
    await load(etcd.endpoint);
    wanted = await stateOf(etcd.endpoint);
    await end(etcd);
  } finally {
    await etcd.stop();
  }
  for (const again of [false, true]) {
    await onPortal(location, async (endpoint) => {
      assert.deepEqual(await stateOf(endpoint), wanted);
      if (again) return;
      const key = Buffer.from("afterwards");
      const client = connect(endpoint);
      const { header } = await client.call("put", { key, value: key });
      client.close();
      assert.deepEqual(Number(header.revision), wanted.revision + 1);
      wanted = await stateOf(endpoint);
    });
  }
  assert.deepEqual(existsSync(join(location.dataDir, "member/snap/db.adopted")), true);
}

export async function restored({ hasServed }) {
  const file = newPath("backup.db");
  const location = await newLocation();
  const etcd = await startEtcd({ ...location, binary: binary("etcd") });
  let wanted;
  try {
    await load(etcd.endpoint);
    wanted = await stateOf(etcd.endpoint);
    ctl(binary("etcdctl"), etcd.endpoint, "snapshot", "save", file);
  } finally {
    await etcd.stop();
  }
  const next = await newLocation();
  rmSync(next.dataDir, { recursive: true, force: true });
  const args = ["snapshot", "restore", file, `--data-dir=${next.dataDir}`];
  execFileSync(binary("etcdutl"), args, { stdio: "ignore" });
  if (hasServed) {
    const second = await startEtcd({ ...next, binary: binary("etcd") });
    await second.terminate();
    await second.stop();
  }
  // A restore creates a new cluster with a new member, so ignore the member list.
  const data = ({ members, ...rest }) => rest;
  await onPortal(next, async (endpoint) =>
    assert.deepEqual(data(await stateOf(endpoint)), data(wanted)),
  );
}

export function sha256Of(file) {
  return createHash("sha256").update(readFileSync(file)).digest("hex");
}

export async function load(endpoint) {
  const client = connect(endpoint);
  await putLoad(client, { keys: 300, largeBytes: 310_000 });
  client.close();
  putUsers(binary("etcdctl"), endpoint);
}

export async function stateOf(endpoint) {
  const client = connect(endpoint);
  try {
    const { hash, compactRevision, hashRevision } = await client.call("hashKV", { revision: 0 });
    const { leases } = await client.call("leaseLeases", {});
    const ids = leases.map(({ ID }) => String(ID)).sort();
    const ask = (...args) => ctl(binary("etcdctl"), endpoint, ...args);
    const users = `${ask("user", "list")}${ask("role", "get", "reader")}`;
    const members = ask("member", "list");
    return { hash, compactRevision, revision: Number(hashRevision), ids, users, members };
  } finally {
    client.close();
  }
}

export async function newLocation() {
  const [port, peerPort] = await freePorts(2);
  return { dataDir: newPath("data"), port, peerPort };
}

export async function onPortal(location, use) {
  const server = await startPortal({ ...location, command });
  try {
    await use(server.endpoint);
  } finally {
    await server.stop();
  }
}
