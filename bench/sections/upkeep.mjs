// Measures the CPU time of the periodic jobs after 2,000 updates, at two sizes of the database.
// None of them should grow with the number of objects. Each size is filled once and measured
// three times.
import assert from "node:assert/strict";
import { randomBytes, randomInt } from "node:crypto";
import { once } from "node:events";
import { request } from "node:http";
import { text } from "node:stream/consumers";
import { op, prefix } from "../../dist/src/index.js";
import { drive, settle } from "../support/measure.mjs";
import { cpuSeconds } from "../support/process-stats.mjs";
import { randomKey } from "../support/random-keys.mjs";

export const title = "Upkeep";
export const maxRounds = 1;

const [updates, putsPerTxn, valueBytes, samples, polls] = [2000, 100, 3000, 3, 20];
const pods = prefix("/registry/pods/");
const pool = randomBytes(1 << 22);
const keyOf = (index) => `/registry/pods/team-${index % 200}/${randomKey(index).toString("hex")}`;
const newValue = () => pool.subarray(randomInt(pool.length - valueBytes)).subarray(0, valueBytes);

export async function run({ start, scaled, record }) {
  const store = await start();
  const client = store.client();
  let [objects, revision] = [0, 0];
  const note = (reply) => {
    revision = Math.max(revision, reply.revision);
  };
  for (const size of [scaled(100_000), scaled(1_000_000)]) {
    await drive({ inFlight: 4, count: (size - objects) / putsPerTxn }, async () => {
      const puts = Array.from({ length: putsPerTxn }, () => op.put(keyOf(objects++), newValue()));
      note(
        await client
          .txn()
          .do(...puts)
          .commit(),
      );
    });
    await client.kv.compact(revision, { physical: true, timeoutMs: 600_000 });
    for (let sample = 0; sample < samples; sample += 1) {
      await drive({ inFlight: 20, count: updates }, async () =>
        note(await client.put(keyOf(randomInt(objects)), newValue())),
      );
      await settle(store);
      for (const [name, job] of jobsOf(store.members[0], client, { objects, revision })) {
        const before = cpuSeconds(store.pids[0]);
        await job();
        await settle(store);
        const row = `${name}, ${objects.toLocaleString("en-US")} objects, ms of CPU`;
        record(row, 1000 * (cpuSeconds(store.pids[0]) - before));
      }
    }
  }
}

function jobsOf(member, client, { objects, revision }) {
  const poll = async () => {
    await client.maintenance.status();
    assert.match(
      await (await fetch(`http://127.0.0.1:${member.httpPort}/metrics`)).text(),
      /etcd_/,
    );
  };
  const count = async () => assert.equal((await client.kv.count(pods)).count, objects);
  const readChanges = async () => {
    const watcher = client.watch(pods, { startRevision: revision - updates + 1 });
    for await (const { events } of watcher.batches())
      if (events.at(-1)?.kv.modRevision === revision) break;
  };
  return [
    [`${polls} polls of status and metrics`, () => drive({ count: polls }, poll)],
    [`${polls} counts of all objects`, () => drive({ count: polls }, count)],
    ["Changes for an increment", readChanges],
    ["Hash for a corruption check", () => fetchPeerHash(member, revision)],
    ["Compaction", () => client.kv.compact(revision, { physical: true })],
  ];
}

/** Sends the request of a leader's corruption check. `fetch` cannot, because it is a GET with a body. */
async function fetchPeerHash({ peerUrl }, revision) {
  const body = JSON.stringify({ revision });
  const options = { agent: false, headers: { "content-length": body.length } };
  const [response] = await once(
    request(`${peerUrl}/members/hashkv`, options).end(body),
    "response",
  );
  assert.equal(response.statusCode, 200, await text(response));
}
