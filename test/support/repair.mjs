// Observes the repair of real members through their public interfaces, and checks its outcome.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { Readable } from "node:stream";
import { setTimeout as sleep } from "node:timers/promises";
import { Client } from "../../dist/src/index.js";
import { portalScript } from "./servers.mjs";
import { retry } from "./until.mjs";

/** Only catches hangs. */
const patienceMs = 120_000;
const filledKeys = { key: Buffer.from("filled/"), rangeEnd: Buffer.from("filled0") };

/** Resolves to a member's report on its damage and repairs. */
export async function readRepairs({ endpoint }, timeoutMs = 10_000) {
  const signal = AbortSignal.timeout(timeoutMs);
  return (await fetch(`http://${endpoint}/metrics/repair`, { signal })).json();
}

/** Runs a scrub pass and resolves to its findings. */
export async function scrub({ endpoint }) {
  const client = new Client({
    endpoints: [endpoint],
    timeoutMs: patienceMs,
    retry: { attempts: 1 },
  });
  return (await client.maintenance.scrub().finally(() => client.close())).findings;
}

/** Makes a member flush its memtable, by saving an archive, so that it has tables to damage. */
export async function flush({ endpoint }) {
  const client = new Client({ endpoints: [endpoint], timeoutMs: patienceMs });
  const parts = Readable.from(client.maintenance.snapshot({ archive: true }));
  await parts.toArray().finally(() => client.close());
}

/** Waits until a member, which may be starting, has found damage, completed a scrub or exited. */
export async function revealDamage(member) {
  await retry(async () => {
    if (member.isRunning && (await readRepairs(member)).damages.length === 0) await scrub(member);
  });
}

/** Runs the command line against a member, and resolves to `{ status, output }`. */
export function runPortal({ endpoint }, ...words) {
  const flags = [`--endpoints=${endpoint}`, "--command-timeout=60s"];
  return new Promise((resolve) => {
    execFile(portalScript, [...flags, ...words], (error, stdout, stderr) =>
      resolve({ status: error ? error.code : 0, output: stdout + stderr }),
    );
  });
}

/** Writes `count` keys through a member, and resolves to them for `assertWhole`. */
export async function fill({ client }, count, valueBytes = 1_000) {
  for (let index = 0; index < count; index += 1) {
    const put = {
      key: Buffer.from(`filled/${index}`),
      value: Buffer.alloc(valueBytes, `${index};`),
    };
    await retry(() => client.call("put", put, { timeoutMs: 3_000 }));
  }
  const { kvs } = await retry(() => client.call("range", filledKeys));
  assert.ok(kvs.length >= count);
  return kvs;
}

/** Waits until every member serves, and no current Portal member has or can find any damage. */
export async function waitUntilRepaired({ members }) {
  for (const member of members) {
    await member.waitUntilHealthy();
    if (member.kind !== "portal") continue;
    await retry(async () => {
      if (!member.isRunning) return;
      assert.deepEqual((await readRepairs(member)).damages, []);
      assert.deepEqual(await scrub(member), []);
    });
    await member.waitUntilHealthy();
  }
}

/** Asserts that the members are repaired, keep their ids, have equal hashes and hold `written`. */
export async function assertWhole(cluster, written = []) {
  await waitUntilRepaired(cluster);
  for (const { client, id, name } of cluster.members) {
    const { header, kvs } = await retry(() => client.call("range", filledKeys));
    assert.equal(header.memberId, id);
    assert.equal(kvs.length, written.length, `${name} has ${kvs.length} of ${written.length} keys`);
    assert.deepEqual(kvs, written);
  }
  const hashes = await retry(() => cluster.hashes());
  for (const hash of hashes) assert.deepEqual(hash, hashes[0]);
}

/**
 * Makes `victim` lose writes that only one other member holds, by calling `damage(victim)`. While
 * that holder is down, the victim and the third member are a majority without the writes. They must
 * elect no leader, and must recover the writes when the holder returns.
 */
export async function loseSharedWrites(cluster, { victim, damage, args, electionMs }) {
  const leader = await cluster.leader();
  const lagging = cluster.members.find((member) => member !== victim && member !== leader);
  const holder = cluster.members.find((member) => member !== victim && member !== lagging);
  await lagging.kill();
  const written = await fill(victim, 20);
  await Promise.all([victim.kill(), holder.kill()]);
  damage(victim);
  await victim.start({ wait: false, args });
  await lagging.start({ wait: false });

  await retry(async () => {
    if (!victim.isRunning) return;
    const { damages } = await readRepairs(victim);
    assert.ok(
      damages.some(({ kind, isBlocked }) => kind === "log" && isBlocked),
      victim.output,
    );
  });
  assert.ok(victim.isRunning, victim.lastExit?.output);
  await sleep(4 * electionMs);
  await assert.rejects(lagging.client.call("range", filledKeys, { timeoutMs: electionMs }));

  await holder.start();
  await assertWhole(cluster, written);
}
