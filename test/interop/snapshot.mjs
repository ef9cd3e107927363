// Checks that snapshots are interchangeable between Portal and a real etcd. Each side's tools must
// restore what the other saved, and the restored server must have the same history hash. Prints "N
// passed, N failed".

import { execFile } from "node:child_process";
import {
  copyFileSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  truncateSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { createChecks } from "../support/checks.mjs";
import { putLoad, putUsers } from "../support/etcd/snapshot-load.mjs";
import { connect } from "../support/etcd-client.mjs";
import { freePorts } from "../support/free-ports.mjs";
import { startEtcd, startPortal } from "../support/servers.mjs";
import { binary } from "./binaries.mjs";

const project = join(dirname(fileURLToPath(import.meta.url)), "../..");
const root = mkdtempSync(join(tmpdir(), "portal-snapshot-"));
const checks = createChecks("snapshot");
const etcdctl = (...args) => run(binary("etcdctl"), args);
const etcdutl = (...args) => run(binary("etcdutl"), args);
const portal = (...args) => run(process.execPath, [join(project, "dist/src/main.js"), ...args]);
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
    start: (options) => startPortal({ ...options, command: [join(project, "bin/etcd")] }),
    save: (endpoint, file) => portal("snapshot", "save", file, `--endpoints=${endpoint}`),
    restore: (file, ...flags) => portal("snapshot", "restore", file, ...flags),
  },
};
/** The gRPC status code UNAVAILABLE. */
const unavailable = 14;
let files = 0;

try {
  for (const [from, source] of Object.entries(sides)) await restoreEverywhere(from, source);
  await roundTrip();
  await refusals();
} finally {
  rmSync(root, { recursive: true, force: true });
}
checks.finish();

/**
 * Loads one server with data. Then saves, inspects, restores and serves that data with both sets of
 * tools.
 */
async function restoreEverywhere(from, source) {
  const server = await source.start({});
  try {
    await load(server.endpoint, from);
    const wanted = await stateOf(server.endpoint);
    const saved = {};
    for (const [tool, { save }] of Object.entries(sides)) {
      await checks.check(`${tool}'s tool saves a snapshot of ${from}`, async () => {
        const file = newPath("db");
        await save(server.endpoint, file);
        await sameStatus(file, wanted.revision);
        saved[tool] = file;
      });
    }
    for (const [to, { restore, start }] of Object.entries(sides)) {
      const file = saved.etcd ?? saved.portal;
      if (file === undefined) return checks.skip(`${to} restores`, "no snapshot was saved");
      await checks.check(`${to} serves a restored snapshot of ${from}`, async () => {
        const dataDir = newPath("data");
        await restore(file, `--data-dir=${dataDir}`);
        await onServer(start, dataDir, async (endpoint) => {
          same(await stateOf(endpoint), wanted);
          await refusesCompacted(endpoint, wanted);
          await checkWrites(endpoint, wanted);
        });
        await onServer(start, dataDir, (endpoint) => checkWritesSurvived(endpoint, wanted));
      });
      await checks.check(
        `${to} serves a snapshot of ${from} restored with --bump-revision`,
        async () => {
          const dataDir = newPath("data");
          await restore(file, `--data-dir=${dataDir}`, "--bump-revision=1000", "--mark-compacted");
          await onServer(start, dataDir, async (endpoint) => {
            const revision = wanted.revision + 1000;
            await refusesCompacted(endpoint, { revision, compactRevision: revision });
            const state = await stateOf(endpoint);
            same(
              { ...state, hash: 0 },
              { ...wanted, revision, compactRevision: revision, hash: 0 },
            );
            await checkWrites(endpoint, state);
          });
        },
      );
    }
    await onlyPortal(from, saved.portal, wanted);
    if (from === "etcd") await copiedFile(server, wanted);
  } finally {
    await server.stop();
  }
}

async function onlyPortal(from, file, wanted) {
  if (file === undefined) return;
  await checks.check(
    `Portal restores a snapshot of ${from} with a separate --wal-dir`,
    async () => {
      const dataDir = newPath("data");
      const walDir = newPath("wal");
      await portal("snapshot", "restore", file, `--data-dir=${dataDir}`, `--wal-dir=${walDir}`);
      await onServer(sides.portal.start, dataDir, async (endpoint) => {
        same(await stateOf(endpoint), wanted);
      });
    },
  );
  await checks.check(`three Portal members start from a snapshot of ${from}`, () =>
    onCluster(file, wanted),
  );
}

/**
 * Restores from a copy of a stopped etcd's database file, which lacks a snapshot's trailing hash.
 */
async function copiedFile(server, wanted) {
  await checks.check("Portal restores a copy of etcd's database file", async () => {
    await server.terminate();
    const file = newPath("db");
    copyFileSync(join(server.dataDir, "member/snap/db"), file);
    const dataDir = newPath("data");
    await fails(sides.portal.restore(file, `--data-dir=${dataDir}`), "missing hash");
    await sides.portal.restore(file, `--data-dir=${dataDir}`, "--skip-hash-check");
    await onServer(sides.portal.start, dataDir, async (endpoint) => {
      same(await stateOf(endpoint), wanted);
    });
  });
}

/**
 * Moves data from etcd to Portal and back by snapshot, and checks that keys, leases and users are
 * unchanged.
 */
async function roundTrip() {
  await checks.check("etcd's data survives a round trip through Portal", async () => {
    const [first, second] = [newPath("db"), newPath("db")];
    let wanted;
    await onServer(sides.etcd.start, undefined, async (endpoint) => {
      await load(endpoint, "etcd");
      wanted = { ...(await stateOf(endpoint)), users: await usersOf(endpoint) };
      await sides.etcd.save(endpoint, first);
    });
    const there = newPath("data");
    await sides.portal.restore(first, `--data-dir=${there}`);
    await onServer(sides.portal.start, there, (endpoint) => sides.portal.save(endpoint, second));
    const back = newPath("data");
    await sides.etcd.restore(second, `--data-dir=${back}`);
    await onServer(sides.etcd.start, back, async (endpoint) => {
      same({ ...(await stateOf(endpoint)), users: await usersOf(endpoint) }, wanted);
    });
  });
}

async function refusals() {
  const file = newPath("db");
  await onServer(sides.etcd.start, undefined, async (endpoint) => {
    await load(endpoint, "etcd", { keys: 200 });
    await sides.etcd.save(endpoint, file);
  });
  const bytes = readFileSync(file);
  for (const [tool, { restore }] of Object.entries(sides)) {
    const dataDir = newPath("data");
    const damaged = newPath("db");
    await checks.check(`${tool}'s tool rejects a corrupt file`, async () => {
      const copy = Buffer.from(bytes);
      copy[copy.length >> 1] ^= 0xff;
      writeFileSync(damaged, copy);
      await fails(restore(damaged, `--data-dir=${dataDir}`), "expected sha256");
    });
    await checks.check(`${tool}'s tool rejects a non-empty data directory`, () =>
      fails(restore(file, `--data-dir=${project}`), "not empty or could not be read"),
    );
    await checks.check(
      `${tool}'s tool rejects an --initial-cluster that lacks the member`,
      async () => {
        const flags = ["--name=m1", "--initial-cluster=m2=http://127.0.0.1:1"];
        const unused = newPath("data");
        await fails(restore(file, `--data-dir=${unused}`, ...flags), "couldn't find local name");
      },
    );
    await checks.check(
      `${tool}'s tool rejects --bump-revision without --mark-compacted`,
      async () => {
        const unused = newPath("data");
        await fails(restore(file, `--data-dir=${unused}`, "--bump-revision=5"), "--mark-compacted");
      },
    );
  }
  await checks.check("Portal rejects a truncated file", async () => {
    const cut = newPath("db");
    writeFileSync(cut, bytes);
    truncateSync(cut, 3 * 4096 + 32);
    await fails(portal("snapshot", "status", cut), "not an intact database file");
    const dataDir = newPath("data");
    const restored = portal(
      "snapshot",
      "restore",
      cut,
      `--data-dir=${dataDir}`,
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
async function stateAfterElection(endpoint) {
  for (let attempt = 1; ; attempt++) {
    try {
      return await stateOf(endpoint);
    } catch (error) {
      if (error.code !== unavailable || attempt === 50) throw error;
      await sleep(100);
    }
  }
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
  same(JSON.parse(await portal("snapshot", "status", file, "-w", "json")), JSON.parse(wanted));
  same(JSON.parse(wanted).revision, revision);
  for (const format of ["simple", "fields"]) {
    const [ours, theirs] = await Promise.all(
      [portal, etcdutl].map((tool) => tool("snapshot", "status", file, "-w", format)),
    );
    same(ours, theirs);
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
    same(Number((await client.call("put", put)).header.revision), revision + 1);
    await client.call("leaseRevoke", { ID: 501n });
    const { count } = await client.call("range", { key: Buffer.from("leased/501") });
    same(count, 0);
    await client.call("compact", { revision: revision + 1, physical: true });
  } finally {
    client.close();
  }
}

/** Checks that the changes made by `checkWrites` survived a restart. */
async function checkWritesSurvived(endpoint, { count }) {
  const state = await stateOf(endpoint);
  same(state.count, count);
  if (state.leases.startsWith("501 "))
    throw new Error("the revoked lease exists again after the restart");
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
    for (const { endpoint } of servers) same(await stateAfterElection(endpoint), wanted);
    await checkWrites(servers[1].endpoint, wanted);
    for (const { endpoint } of servers)
      same((await stateAfterElection(endpoint)).count, wanted.count);
  } finally {
    await Promise.all(servers.map((server) => server.stop()));
  }
}

function newPath(ending) {
  files += 1;
  return join(root, `${files}.${ending}`);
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

async function fails(promise, reason) {
  const output = await promise.then(
    () => "nothing",
    (error) => error.message,
  );
  if (!output.includes(reason))
    throw new Error(`expected an error containing "${reason}", got: ${output}`);
}

function same(found, wanted) {
  const [ours, theirs] = [found, wanted].map((value) => JSON.stringify(value));
  if (ours !== theirs) throw new Error(`${ours}, expected ${theirs}`);
}
