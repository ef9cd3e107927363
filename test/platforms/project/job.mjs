// The main job, which every runtime and bundle must be able to do. The step "crash" starts a member,
// uses it, and kills its own process with writes in flight. The step "restart" checks that every
// acknowledged write survived, and then uses each of the member's threads.
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { get } from "node:http";
import { join } from "node:path";
import process from "node:process";
import { Client, Portal, prefix } from "portal-kv";

const acknowledged = 50;
const patient = { timeoutMs: 120_000 };
/** The values are long enough for the native checksum, where there is one. */
const valueAt = (index) => `${index} `.repeat(1_000);

/** Runs a step, and resolves to the lines that the member logged. */
export async function runJob(step, folder, flags = {}) {
  const lines = [];
  const keep = (level) => (message, fields) =>
    lines.push(`${level}: ${message} ${fields?.error ?? ""}`);
  const levels = ["info", "warn", "error", "fatal"].map((level) => [level, keep(level)]);
  const log = {
    ...Object.fromEntries(levels),
    debug() {},
    isEnabled: () => true,
    named: () => log,
  };
  const portal = await Portal.start({
    dataDir: join(folder, "data"),
    flags: { "bcrypt-cost": "4", "warning-unary-request-duration": "2m", ...flags },
    log,
  });
  try {
    await { crash, restart }[step](portal);
  } finally {
    await portal.close();
  }
  return lines;
}

async function crash({ client }) {
  const watcher = client.watch(prefix("watched/"));
  await watcher.ready;
  await client.put("watched/a", "1", patient);
  for await (const { kv } of watcher) {
    assert.equal(kv.text, "1");
    break;
  }
  assert.equal((await client.get("watched/a", patient)).text, "1");
  for (let index = 0; index < acknowledged; index++)
    await client.put(`key/${index}`, valueAt(index), patient);
  const writes = Array.from({ length: 50 }, (_, index) =>
    client.put(`late/${index}`, "x", patient),
  );
  await writes[0];
  process.kill(process.pid, "SIGKILL");
  await new Promise(() => {});
}

async function restart({ client, endpoints }) {
  for (let index = 0; index < acknowledged; index++)
    assert.equal((await client.get(`key/${index}`, patient)).text, valueAt(index));
  assert.equal((await client.get("late/0", patient)).text, "x");

  // Only an LSM compaction of more than a megabyte runs on the compaction thread.
  for (let round = 0; round < 2; round++) {
    const keys = Array.from({ length: 1_000 }, (_, index) => `many/${2 * index + round}`);
    await Promise.all(keys.map((key) => client.put(key, randomBytes(1_500), patient)));
    // This flushes the memtable.
    const { revision } = await client.put("round", `${round}`, patient);
    await client.kv.compact(revision, { physical: true, ...patient });
  }
  await client.maintenance.defragment(patient);

  for (const path of ["/health", "/metrics", "/debug/vars"])
    assert.equal(await statusOf(endpoints[0] + path), 200, path);

  await client.auth.userAdd("root", { password: "pässword" });
  await client.auth.roleAdd("root");
  await client.auth.userGrantRole("root", "root");
  await client.auth.enable();
  const root = new Client({ endpoints, auth: { name: "root", password: "pässword" } });
  const stranger = new Client({ endpoints, auth: { name: "root", password: "password" } });
  try {
    await root.put("a", "1", patient);
    await assert.rejects(stranger.get("a", patient), /invalid user ID or password/);
  } finally {
    await Promise.all([root.close(), stranger.close()]);
  }
}

function statusOf(url) {
  return new Promise((resolve, reject) => {
    get(url, { agent: false }, (reply) => resolve(reply.resume().statusCode)).on("error", reject);
  });
}
