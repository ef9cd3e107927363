// Checks that snapshots are interchangeable between Portal and a real etcd. Each side's tools must
// restore what the other saved, and the restored server must have the same history hash.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { copyFileSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { putLoad, putUsers } from "../../support/etcd/snapshot-load.mjs";
import { connect } from "../../support/etcd-client.mjs";
import { freePorts } from "../../support/free-ports.mjs";
import { portalScript, startEtcd, startPortal } from "../../support/servers.mjs";
import { retry } from "../../support/until.mjs";
import { binary } from "../binaries.mjs";
import { closedEndpoint, serverKinds, temporaryPaths } from "../fixtures.mjs";

const newPath = temporaryPaths("snapshot");
const etcdScript = fileURLToPath(new URL("../../../bin/etcd", import.meta.url));
const etcdctl = (...args) => run(binary("etcdctl"), args);
const etcdutl = (...args) => run(binary("etcdutl"), args);
const portal = (...args) => run(portalScript, args);
/**
 * The functions that start each kind of server, and that save and restore snapshots with its tools.
 */
const sides = {
  etcd: {
    start: (options) => startEtcd({ ...options, binary: binary("etcd") }),
    save: (endpoint, file) => etcdctl("snapshot", "save", file, `--endpoints=${endpoint}`),
    restore: (file, ...flags) => etcdutl("snapshot", "restore", file, ...flags),
  },
  portal: {
    start: (options) => startPortal({ ...options, command: [etcdScript] }),
    save: (endpoint, file) => portal("snapshot", "save", file, `--endpoints=${endpoint}`),
    restore: (file, ...flags) => portal("snapshot", "restore", file, ...flags),
  },
};

/**
 * Defines the tests for a snapshot of this kind of server. With `isBrief`, only the other kind
 * restores it, and only etcd's snapshot goes through the variations.
 */
export function testSnapshotOf(from, { isBrief = false } = {}) {
  const targets = serverKinds.filter((kind) => !isBrief || kind !== from);
  let server;
  let wanted;
  /** The file that each kind of tool saved. */
  const saved = {};
  beforeAll(async () => {
    server = await sides[from].start({});
    await load(server.endpoint, from, isBrief ? { keys: 500, largeBytes: 310_000 } : {});
    wanted = await stateOf(server.endpoint);
  });
  afterAll(() => server?.stop());

  test.each(serverKinds)("is saved by %s's tool", async (tool) => {
    saved[tool] = newPath("db");
    await sides[tool].save(server.endpoint, saved[tool]);
    await sameStatus(saved[tool], wanted.revision);
  });

  test.each(targets)("is restored and served by %s", async (to) => {
    const { restore, start } = sides[to];
    const dataDir = newPath("data");
    await restore(saved.etcd, `--data-dir=${dataDir}`);
    await onServer(start, dataDir, async (endpoint) => {
      assert.deepEqual(await stateOf(endpoint), wanted);
      await refusesCompacted(endpoint, wanted);
      await checkWrites(endpoint, wanted);
    });
    await onServer(start, dataDir, (endpoint) => checkWritesSurvived(endpoint, wanted));
  });

  if (isBrief && from !== "etcd") return;

  test.each(targets)("is restored with --bump-revision and served by %s", async (to) => {
    const { restore, start } = sides[to];
    const dataDir = newPath("data");
    await restore(saved.etcd, `--data-dir=${dataDir}`, "--bump-revision=1000", "--mark-compacted");
    await onServer(start, dataDir, async (endpoint) => {
      const revision = wanted.revision + 1000;
      await refusesCompacted(endpoint, { revision, compactRevision: revision });
      const state = await stateOf(endpoint);
      assert.deepEqual(
        { ...state, hash: 0 },
        { ...wanted, revision, compactRevision: revision, hash: 0 },
      );
      await checkWrites(endpoint, state);
    });
  });

  test("is restored by Portal with a separate --wal-dir", async () => {
    const dataDir = newPath("data");
    await sides.portal.restore(
      saved.portal,
      `--data-dir=${dataDir}`,
      `--wal-dir=${newPath("wal")}`,
    );
    await onServer(sides.portal.start, dataDir, async (endpoint) => {
      assert.deepEqual(await stateOf(endpoint), wanted);
    });
  });

  test("starts a cluster of three Portal members", () => onCluster(saved.portal, wanted));

  if (from !== "etcd") return;

  test("survives a round trip through Portal, with its users", async () => {
    const [there, second, back] = [newPath("data"), newPath("db"), newPath("data")];
    await sides.portal.restore(saved.etcd, `--data-dir=${there}`);
    await onServer(sides.portal.start, there, (endpoint) => sides.portal.save(endpoint, second));
    await sides.etcd.restore(second, `--data-dir=${back}`);
    await onServer(sides.etcd.start, back, async (endpoint) => {
      assert.deepEqual(await stateOf(endpoint), wanted);
      assert.deepEqual(await usersOf(endpoint), await usersOf(server.endpoint));
    });
  });

  test("is restored by Portal from a copy of the database file, which has no hash", async () => {
    await server.terminate();
    const file = newPath("db");
    copyFileSync(join(server.dataDir, "member/snap/db"), file);
    const dataDir = newPath("data");
    await fails(sides.portal.restore(file, `--data-dir=${dataDir}`), "missing hash");
    await sides.portal.restore(file, `--data-dir=${dataDir}`, "--skip-hash-check");
    await onServer(sides.portal.start, dataDir, async (endpoint) => {
      assert.deepEqual(await stateOf(endpoint), wanted);
    });
  });
}

/** Defines the tests of restores that the tools of these kinds must reject. */
export function testInvalidRestores(tools) {
  let file;
  beforeAll(async () => {
    file = newPath("db");
    await onServer(sides.etcd.start, undefined, async (endpoint) => {
      await load(endpoint, "etcd", { keys: 200 });
      await sides.etcd.save(endpoint, file);
    });
  });

  describe.each(tools)("with %s's tool", (tool) => {
    const restore = (from, ...flags) =>
      sides[tool].restore(from, `--data-dir=${newPath("data")}`, ...flags);

    test("rejects a corrupt file", async () => {
      const bytes = readFileSync(file);
      bytes[bytes.length >> 1] ^= 0xff;
      const damaged = newPath("db");
      writeFileSync(damaged, bytes);
      await fails(restore(damaged), "expected sha256");
    });

    test("rejects a non-empty data directory", () =>
      fails(
        sides[tool].restore(file, `--data-dir=${dirname(file)}`),
        "not empty or could not be read",
      ));

    test("rejects an --initial-cluster that lacks the member", async () => {
      const flags = ["--name=m1", `--initial-cluster=m2=http://${await closedEndpoint()}`];
      await fails(restore(file, ...flags), "couldn't find local name");
    });

    test("rejects --bump-revision without --mark-compacted", () =>
      fails(restore(file, "--bump-revision=5"), "--mark-compacted"));
  });

  test("Portal rejects a truncated file", async () => {
    const cut = newPath("db");
    writeFileSync(cut, readFileSync(file).subarray(0, 3 * 4096 + 32));
    await fails(portal("snapshot", "status", cut), "not an intact database file");
    const restored = sides.portal.restore(
      cut,
      `--data-dir=${newPath("data")}`,
      "--skip-hash-check",
    );
    await fails(restored, "not an intact database file");
  });
}

/** Writes the test data to a server. On etcd, it also adds users. */
async function load(endpoint, from, options = {}) {
  const client = connect(endpoint);
  try {
    await putLoad(client, options);
  } finally {
    client.close();
  }
  if (from === "etcd") putUsers(binary("etcdctl"), endpoint);
}

/** Returns the state that must be equal on both servers: hash, revisions, key count and leases. */
async function stateOf(endpoint) {
  const client = connect(endpoint);
  try {
    const { hash, compactRevision, hashRevision } = await client.call("hashKV", { revision: 0 });
    const everything = { key: Buffer.from([0]), rangeEnd: Buffer.from([0]), countOnly: true };
    const { count } = await client.call("range", everything);
    const { leases } = await client.call("leaseLeases", {});
    const ids = leases.map(({ ID }) => ID).sort();
    const attached = [];
    for (const ID of ids) {
      const { grantedTTL, keys } = await client.call("leaseTimeToLive", { ID, keys: true });
      attached.push(`${ID} ${grantedTTL} ${keys.map((key) => Buffer.from(key).toString())}`);
    }
    return { hash, compactRevision, revision: hashRevision, count, leases: attached.join("; ") };
  } finally {
    client.close();
  }
}

/** Like `stateOf`, but retries until a newly started cluster has elected a leader. */
function stateAfterElection(endpoint) {
  return retry(() => stateOf(endpoint));
}

async function usersOf(endpoint) {
  const at = `--endpoints=${endpoint}`;
  const output = [await etcdctl("user", "list", at), await etcdctl("role", "get", "reader", at)];
  for (const name of ["root", "alice"]) output.push(await etcdctl("user", "get", name, at));
  return output.join("");
}

/** Checks that both tools print the same `snapshot status` for the file. */
async function sameStatus(file, revision) {
  const wanted = await etcdutl("snapshot", "status", file, "-w", "json");
  assert.deepEqual(
    JSON.parse(await portal("snapshot", "status", file, "-w", "json")),
    JSON.parse(wanted),
  );
  assert.deepEqual(JSON.parse(wanted).revision, revision);
  for (const format of ["simple", "fields"]) {
    const [ours, theirs] = await Promise.all(
      [portal, etcdutl].map((tool) => tool("snapshot", "status", file, "-w", format)),
    );
    assert.deepEqual(ours, theirs);
  }
}

async function refusesCompacted(endpoint, { compactRevision }) {
  const client = connect(endpoint);
  try {
    const key = Buffer.from("key/000000");
    const read = client.call("range", { key, revision: compactRevision - 1 });
    await fails(read, "required revision has been compacted");
    await client.call("range", { key, revision: compactRevision });
  } finally {
    client.close();
  }
}

/** Checks that a put gets the next revision, and that revoking a restored lease deletes its key. */
async function checkWrites(endpoint, { revision }) {
  const client = connect(endpoint);
  try {
    const put = { key: Buffer.from("after"), value: Buffer.from("restored") };
    assert.deepEqual(Number((await client.call("put", put)).header.revision), revision + 1);
    await client.call("leaseRevoke", { ID: 501n });
    const { count } = await client.call("range", { key: Buffer.from("leased/501") });
    assert.deepEqual(count, 0);
    await client.call("compact", { revision: revision + 1, physical: true });
  } finally {
    client.close();
  }
}

/** Checks that the changes made by `checkWrites` survived a restart. */
async function checkWritesSurvived(endpoint, { count }) {
  const state = await stateOf(endpoint);
  assert.deepEqual(state.count, count);
  assert.doesNotMatch(state.leases, /^501 /, "the revoked lease exists again after the restart");
}

async function onServer(start, dataDir, use) {
  const [port, peerPort] = await freePorts(2);
  const server = await start(dataDir ? { dataDir, port, peerPort } : {});
  try {
    await use(server.endpoint);
  } finally {
    await server.stop();
  }
}

/** Restores three members from the same file, and checks that they form a cluster with its data. */
async function onCluster(file, wanted) {
  const ports = await freePorts(6);
  const members = [0, 1, 2].map((i) => ({
    name: `m${i}`,
    port: ports[i],
    peerPort: ports[i + 3],
    dataDir: newPath("data"),
    url: `http://127.0.0.1:${ports[i + 3]}`,
  }));
  const cluster = members.map(({ name, url }) => `${name}=${url}`).join(",");
  const flagsOf = ({ name }) => [`--name=${name}`, `--initial-cluster=${cluster}`];
  for (const member of members) {
    const { dataDir, url } = member;
    const where = [`--data-dir=${dataDir}`, `--initial-advertise-peer-urls=${url}`];
    await portal("snapshot", "restore", file, ...where, ...flagsOf(member));
  }
  const starts = members.map((member) => {
    const { dataDir, port, peerPort } = member;
    return sides.portal.start({ dataDir, port, peerPort, args: flagsOf(member) });
  });
  const results = await Promise.allSettled(starts);
  const servers = results.flatMap(({ value }) => (value ? [value] : []));
  try {
    for (const { reason } of results) if (reason) throw reason;
    for (const { endpoint } of servers)
      assert.deepEqual(await stateAfterElection(endpoint), wanted);
    await checkWrites(servers[1].endpoint, wanted);
    for (const { endpoint } of servers)
      assert.deepEqual((await stateAfterElection(endpoint)).count, wanted.count);
  } finally {
    await Promise.all(servers.map((server) => server.stop()));
  }
}

/** Runs a program and resolves to its stdout. If it fails, rejects with its stderr. */
function run(program, args) {
  return new Promise((resolve, reject) => {
    execFile(program, args, { maxBuffer: 1 << 26 }, (error, out, err) => {
      if (error) reject(new Error(`${args.slice(0, 2).join(" ")}: ${err || error.message}`));
      else resolve(out);
    });
  });
}

function fails(promise, reason) {
  return expect(promise).rejects.toThrow(reason);
}
