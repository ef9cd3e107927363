// Adds a learner to a member that holds 3 GB, and measures the time until the learner serves the
// data. It does so once without clients and once under a steady load of writes. The yardstick is the
// time to copy and sync the same files. Both members share this machine's disk and cores.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { randomBytes, randomUUID } from "node:crypto";
import { existsSync, rmSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { op } from "../../dist/src/index.js";
import { connect } from "../../test/support/etcd-client.mjs";
import { freePorts } from "../../test/support/free-ports.mjs";
import { spawnServer } from "../../test/support/servers.mjs";
import { drive, elapsedMs, settle } from "../support/measure.mjs";
import { cpuSeconds } from "../support/process-stats.mjs";

export const title = "Replacing a member";
export const isPortalOnly = true;

const valueBytes = 3_000;
const putsPerTxn = 100;
const writeLoad = { inFlight: 100, perSecond: 300 };
const limitMs = 300_000;
const newKey = () => `/registry/pods/${randomUUID()}`;

export async function run({ server, folder, start, scaled, record, defer }) {
  const dataDir = join(folder, "leader");
  const isFilled = existsSync(dataDir);
  const store = await start({ dataDir });
  const client = store.client();
  if (!isFilled) await fill(client, scaled(3e9 / valueBytes / putsPerTxn));
  await settle(store, 30_000);
  const admin = connect(store.members[0].endpoint);
  defer(() => admin.close());
  const { header, dbSize } = await admin.call("status");
  // The member's port differs in each round.
  await admin.call("memberUpdate", { ID: header.memberId, peerURLs: [store.members[0].peerUrl] });
  record("Database, MB", Number(dbSize) / 1e6);

  // The latency comes first, because the disk is slow for a while after gigabytes are deleted.
  const write = (until) =>
    drive({ ...writeLoad, ...until }, () => client.put(newKey(), randomBytes(valueBytes)));
  await write({ durationMs: scaled(10_000) });
  record("Write p99 before, ms", (await write({ durationMs: scaled(6_000) })).p99Ms);
  await withLearner(server, store, admin, async (catchUp) => {
    const done = new AbortController();
    const [{ p99Ms }, catchUpMs] = await Promise.all([
      write({ signal: done.signal }),
      elapsedMs(catchUp).finally(() => done.abort()),
    ]);
    record("Write p99 during the catch-up, ms", p99Ms);
    record(`Catch up under ${writeLoad.perSecond} writes a second, s`, catchUpMs / 1000);
  });

  await withLearner(server, store, admin, async (catchUp) => {
    const before = cpuSeconds(store.pids[0]);
    record("Catch up, s", (await elapsedMs(catchUp)) / 1000);
    record("CPU time of the leader, s", cpuSeconds(store.pids[0]) - before);
  });

  const copy = join(store.folder, "copy");
  const copyMs = await elapsedMs(() => {
    execFileSync("cp", ["-r", "--reflink=never", join(dataDir, "member/tables"), copy]);
    execFileSync("sync", ["--file-system", copy]);
  });
  record("Copy and sync the files, s", copyMs / 1000);
  remove(copy, folder);
}

function fill(client, count) {
  return drive({ inFlight: 4, count }, () => {
    const value = randomBytes(valueBytes);
    const puts = Array.from({ length: putsPerTxn }, () => op.put(newKey(), value));
    return client
      .txn()
      .do(...puts)
      .commit();
  });
}

/** Adds a learner for the duration of `use`, whose argument starts it and waits until it serves. */
async function withLearner({ command }, store, admin, use) {
  const [leader] = store.members;
  const [clientUrl, peerUrl] = (await freePorts(2)).map((port) => `http://127.0.0.1:${port}`);
  const dataDir = join(store.folder, "learner");
  const args = [
    "--name=learner",
    `--data-dir=${dataDir}`,
    `--listen-client-urls=${clientUrl}`,
    `--advertise-client-urls=${clientUrl}`,
    `--listen-peer-urls=${peerUrl}`,
    `--initial-advertise-peer-urls=${peerUrl}`,
    `--initial-cluster=${leader.name}=${leader.peerUrl},learner=${peerUrl}`,
    "--initial-cluster-state=existing",
    ...leader.args.filter((arg) => /^--(quota|log)/.test(arg)),
  ];
  const revision = await revisionAt(`http://127.0.0.1:${leader.httpPort}`);
  const { member } = await admin.call("memberAdd", { peerURLs: [peerUrl], isLearner: true });
  let learner;
  try {
    await use(async () => {
      learner = spawnServer({ name: "learner", command: [...command, ...args] });
      const endMs = performance.now() + limitMs;
      while (!((await revisionAt(clientUrl).catch(() => 0)) >= revision)) {
        assert.ok(performance.now() < endMs, `the learner did not catch up: ${learner.output}`);
        await sleep(100);
      }
    });
  } finally {
    await learner?.kill();
    await admin.call("memberRemove", { ID: member.ID });
    remove(dataDir, store.folder);
  }
}

async function revisionAt(url) {
  const body = JSON.stringify({ key: "AA==", serializable: true });
  const reply = await fetch(`${url}/v3/kv/range`, { method: "POST", body });
  return Number((await reply.json()).header?.revision);
}

/** Also waits for the file system, so that freeing the space does not slow the next step. */
function remove(path, parent) {
  rmSync(path, { recursive: true, force: true });
  execFileSync("sync", ["--file-system", parent]);
}
