// Provides the servers, load and checks that the tests of migrations share.
import { strict as assert } from "node:assert";
import { setTimeout as sleep } from "node:timers/promises";
import { onTestFinished } from "vitest";
import { allKeys, Client, op } from "../../../dist/src/client/index.js";
import { portalScript } from "../../support/servers.mjs";
import { until } from "../../support/until.mjs";
import {
  cheapPasswords,
  runProgram,
  startProgram,
  startServerForTest,
  temporaryPaths,
} from "../fixtures.mjs";

export const newPath = temporaryPaths("migrate");

export async function migrateUnderLoad(from, to) {
  const pair = await startPair(from, to);
  await fill(pair.a, 3_000);
  const stop = startWrites(pair.a);
  const migration = migrate(pair);
  await migration.waitFor(/initial copy complete: /);
  await sleep(1_500);
  migration.cutOver();
  await migration.waitFor(/cutting over/);
  await sleep(1_500);
  // The cut-over waits while the source is still being written to.
  assert.equal(migration.child.exitCode, null);
  await stop({ atLeast: 101 });
  assert.ok((await done(migration, pair)) > 3_000);
}

export async function migrateAcrossRestarts(side) {
  const pair = await startPair("etcd", "portal");
  await fill(pair.a, 2_000);
  const stop = startWrites(pair.a);
  const migration = migrate(pair, "--cut-over");
  await migration.waitFor(/initial copy complete: /);
  for (let i = 0; i < 2; i++) {
    await pair.restart(side);
    await sleep(1_200);
  }
  await migration.waitForOutput(new RegExp(`${side}: .*; retrying\n`), () => migration.stderr);
  await stop();
  await done(migration, pair);
}

/** Starts a source and a destination server for the current test, with the clients `a` and `b`. */
export async function startPair(from, to) {
  const args = [cheapPasswords];
  const [source, destination] = await Promise.all(
    [from, to].map((kind) => startServerForTest(kind, { dataDir: newPath("data"), args })),
  );
  const pair = {
    source,
    destination,
    a: open(source),
    b: open(destination),
    /** Kills one side with SIGKILL, and restarts it on the same ports and data after 300 ms. */
    async restart(side) {
      const { name, port, peerPort, dataDir } = pair[side];
      await pair[side].kill();
      await sleep(300);
      pair[side] = await startServerForTest(name, { port, peerPort, dataDir, args });
    },
  };
  return pair;
}

export function open({ endpoint }, options) {
  const client = new Client({ endpoints: [endpoint], timeoutMs: 20_000, ...options });
  onTestFinished(() => client.close());
  return client;
}

export async function fill(client, keys) {
  for (let at = 0; at < keys; at += 100) {
    const puts = Array.from({ length: 100 }, (_, i) =>
      op.put(`base/${String(at + i).padStart(6, "0")}`, `value ${at + i} `.repeat(10)),
    );
    await client
      .txn()
      .do(...puts)
      .commit();
  }
}

/**
 * Starts a mix of puts, deletes and transactions that tolerates server downtime. Returns a function
 * that stops them.
 */
export function startWrites(client) {
  let isStopped = false;
  let writes = 0;
  const done = (async () => {
    for (let i = 0; !isStopped; i++) {
      try {
        if (i % 6 === 0) await client.delete({ prefix: `w/${i % 10}` });
        else if (i % 9 === 0) {
          await client
            .txn()
            .do(op.put(`t/${i % 50}`, `${i}`), op.delete(`t/${(i + 7) % 50}`))
            .commit();
        } else await client.put(`w/${i % 300}`, `${i}`);
        writes += 1;
        await sleep(2);
      } catch {
        await sleep(50);
      }
    }
  })();
  onTestFinished(() => {
    isStopped = true;
  });
  return async ({ atLeast = 0 } = {}) => {
    await until(`${atLeast} writes are done`, () => writes >= atLeast);
    isStopped = true;
    await done;
  };
}

export function start(args) {
  const program = startProgram(portalScript, args);
  return Object.assign(program, {
    events: () =>
      program.stdout.split("\n").flatMap((line) => (line === "" ? [] : [JSON.parse(line)])),
    waitFor: (pattern) => program.waitForOutput(pattern, () => program.stdout + program.stderr),
    cutOver: () => program.child.stdin.write("c\n"),
  });
}

export function migrate(pair, ...flags) {
  return start([
    "migrate",
    "--from",
    pair.source.endpoint,
    "--to",
    pair.destination.endpoint,
    ...flags,
  ]);
}

export async function same(a, b, { leases = true } = {}) {
  const facts = async (client) =>
    (await client.getAll(allKeys)).kvs.map((kv) => [
      Buffer.from(kv.key).toString("latin1"),
      Buffer.from(kv.value).toString("latin1"),
      leases ? kv.lease : 0n,
    ]);
  const [ours, theirs] = await Promise.all([facts(a), facts(b)]);
  assert.ok(ours.length > 0);
  assert.deepEqual(theirs, ours);
  return ours.length;
}

export async function done(migration, pair) {
  assert.equal(await migration.exited, 0, migration.stderr + migration.stdout);
  const keys = await same(pair.a, pair.b);
  assert.match(
    migration.stdout,
    new RegExp(`both sides hold the same ${keys.toLocaleString("en")} key`),
  );
  return keys;
}

export async function run(file, ...args) {
  const { status, stderr } = await runProgram(file, args);
  assert.equal(status, 0, `${args.join(" ")}: ${stderr}`);
}
