// Sends the same random command sequences to Portal and to a real etcd. Responses, revisions,
// errors, watch events and hashes must be identical, except for two bugs in etcd's ranges.
// fast-check shrinks a failing sequence to a short one.
import assert from "node:assert/strict";
import { inspect, isDeepStrictEqual } from "node:util";
import fc from "fast-check";
import { afterAll, beforeAll, test } from "vitest";
import {
  avoidingRangeBugs,
  command,
  normalized,
  watch,
  withBase,
  withoutUnwantedValues,
} from "../../support/etcd/commands.mjs";
import { connect } from "../../support/etcd-client.mjs";
import { byLength, firstSeed } from "../../support/length.ts";
import { startEtcd, startPortal } from "../../support/servers.mjs";
import { patienceMs } from "../../support/until.mjs";
import { binary } from "../binaries.mjs";

const sequencesPerSeed = byLength({ short: 4, full: 38, long: 150 });
const leaseIds = [501n, 502n, 503n];
const everything = { key: Buffer.of(0), rangeEnd: Buffer.of(0) };
const eventWaitMs = 300;

const servers = {};
const clients = {};

/** Starts both servers for the calling file, and defines a test for each seed. */
export function testSequences(seeds) {
  beforeAll(async () => {
    servers.portal = await startPortal({});
    servers.etcd = await startEtcd({ binary: binary("etcd") });
    for (const [name, { endpoint }] of Object.entries(servers)) clients[name] = connect(endpoint);
  });
  afterAll(async () => {
    for (const client of Object.values(clients)) client.close();
    await Promise.all(Object.values(servers).map((server) => server.stop()));
  });

  test.each(seeds)("the sequences of seed %i have the same results", async (seed) => {
    await fc.assert(
      fc.asyncProperty(
        fc.array(command, { minLength: 4, maxLength: 30 }),
        fc.array(watch, { minLength: 1, maxLength: 3 }),
        compareSequence,
      ),
      { seed, numRuns: sequencesPerSeed, endOnFailure: false, interruptAfterTimeLimit: 240_000 },
    );
  });
}

/** Defines the tests that need no repetition. The caller must also call `testSequences`. */
export function testRangeBugsAndHashes() {
  // This fails once etcd has fixed one of the bugs, so that `avoidingRangeBugs` can be reduced.
  test("only etcd has the two range bugs that the sequences avoid", async () => {
    const [lease] = leaseIds;
    const found = {};
    for (const [name, client] of Object.entries(clients)) {
      await clear(client);
      await client.call("leaseGrant", { ID: lease, TTL: 3_000 });
      for (const key of ["c", "b", "a"]) await client.call("put", { key: Buffer.from(key), lease });
      const listed = await client.call("range", { ...everything, keysOnly: true });
      const oldest = await client.call("range", { ...everything, sortTarget: 2, limit: 1 });
      found[name] = { lease: listed.kvs[0].lease, oldest: String(Buffer.from(oldest.kvs[0].key)) };
    }
    assert.deepEqual(found, { portal: { lease, oldest: "c" }, etcd: { lease: 0n, oldest: "b" } });
  });

  // This needs fresh servers, because the hash depends on absolute revisions.
  test(`the history hashes are equal after the writes of seed ${firstSeed}`, async () => {
    const fresh = {
      portal: await startPortal({}),
      etcd: await startEtcd({ binary: binary("etcd") }),
    };
    try {
      const hashes = {};
      for (const [name, server] of Object.entries(fresh)) {
        const client = connect(server.endpoint);
        await writeSomething(client);
        hashes[name] = await hashesOf(client);
        client.close();
      }
      assert.deepEqual(hashes.portal, hashes.etcd);
    } finally {
      await Promise.all(Object.values(fresh).map((server) => server.stop()));
    }
  });
}

/**
 * Runs one sequence on both servers, starting from an empty store. Throws at the first difference.
 */
async function compareSequence(commands, watches) {
  const bases = { portal: await clear(clients.portal), etcd: await clear(clients.etcd) };
  for (const [index, each] of commands.entries()) {
    await compare(`command ${index}: ${inspect(each, { depth: 8 })}`, (name) =>
      answer(name, each, bases[name]),
    );
  }
  const last = await clients.etcd.call("range", everything);
  const end = last.header.revision - bases.etcd;
  for (const each of end > 0 ? watches : []) {
    // A watcher that starts at a future revision never answers a progress request, so cap the start
    // revision.
    const request = { ...each, startRevision: Math.min(each.startRevision, end) };
    await compare(`watch: ${inspect(request, { depth: 4 })}`, (name) =>
      history(name, request, bases[name], end),
    );
  }
}

async function compare(what, act) {
  const [ours, theirs] = await Promise.all([act("portal"), act("etcd")]);
  if (isDeepStrictEqual(ours, theirs)) return;
  const show = (reply) => inspect(reply, { depth: 12, maxStringLength: 40 });
  throw new Error(`${what}\n--- Portal\n${show(ours)}\n--- etcd\n${show(theirs)}`);
}

/** Deletes all keys and leases, and resolves to the resulting revision. */
async function clear(client) {
  for (const ID of leaseIds) await client.call("leaseRevoke", { ID }).catch(() => undefined);
  const { header } = await client.call("deleteRange", everything);
  return header.revision;
}

/**
 * Sends a command to one server, and returns the response or error in a form that is comparable
 * across servers.
 */
async function answer(name, { name: method, request }, base) {
  const client = clients[name];
  try {
    const message = withBase(request, base);
    const send = name === "etcd" ? sendAvoidingBugs : sendAsIs;
    const reply = await send(client, method, message);
    return withoutVolatileFields(method, normalized(reply, base));
  } catch (error) {
    return { code: error.code, text: error.details };
  }
}

async function sendAsIs(client, method, message) {
  return method === "rangeStream"
    ? mergeChunks(await client.collect(method, message))
    : client.call(method, message);
}

async function sendAvoidingBugs(client, method, message) {
  const corrected = avoidingRangeBugs(message);
  if (method !== "rangeStream" || corrected.sortOrder === message.sortOrder)
    return withoutUnwantedValues(message, await sendAsIs(client, method, corrected));
  // RangeStream rejects a sort order, so the stream supplies only the errors and Range the keys.
  const streamed = await sendAsIs(client, method, message);
  const { kvs } = await client.call("range", corrected);
  return withoutUnwantedValues(message, { ...streamed, kvs });
}

/**
 * Merges the messages of a streamed range, because each server chooses its own chunk boundaries.
 */
function mergeChunks(messages) {
  const parts = messages.map((message) => message.rangeResponse);
  const last = parts.at(-1);
  return {
    header: last?.header,
    count: last?.count,
    more: last?.more,
    kvs: parts.flatMap((part) => part?.kvs ?? []),
  };
}

/**
 * Removes what may legitimately differ in lease responses: the remaining TTL and the order of
 * lists.
 */
function withoutVolatileFields(method, reply) {
  if (method === "leaseTimeToLive")
    return { ...reply, TTL: reply.TTL > 0, keys: reply.keys?.toSorted() };
  if (method === "leaseLeases")
    return { ...reply, leases: reply.leases.map((each) => each.ID).toSorted() };
  return reply;
}

/**
 * Returns a watch's events up to the end of the sequence, or the response that cancelled the watch.
 */
async function history(name, request, base, end) {
  const stream = clients[name].open("watch");
  const events = [];
  try {
    stream.send({ requestUnion: { $case: "createRequest", value: withBase(request, base) } });
    const created = await stream.next(patienceMs);
    if (created.canceled) return normalized(created, base);
    // A progress response shows that the watcher has received all events up to its revision.
    for (let waitedMs = 0; waitedMs < patienceMs; waitedMs += eventWaitMs) {
      stream.send({ requestUnion: { $case: "progressRequest", value: {} } });
      const done = await readUntilProgress(stream, events, base, end);
      if (done !== undefined) return done;
    }
    return { events, problem: "no response to the progress requests" };
  } finally {
    stream.cancel();
  }
}

async function readUntilProgress(stream, events, base, end) {
  for (;;) {
    const message = await stream.next(eventWaitMs).catch(() => undefined);
    if (message === undefined) return undefined;
    if (message.canceled)
      return { events, canceled: normalized({ ...message, header: undefined }, base) };
    events.push(...normalized(message.events, base));
    if (message.events.length === 0 && message.header.revision - base >= end) return { events };
  }
}

async function writeSomething(client) {
  const sequences = fc.sample(command, { seed: firstSeed, numRuns: 400 });
  for (const { name, request } of sequences) {
    if (name === "compact" || name === "rangeStream") continue;
    await client.call(name, withBase(request, 1)).catch(() => undefined);
  }
}

async function hashesOf(client) {
  const { header } = await client.call("range", everything);
  const whole = await client.call("hashKV", {});
  const early = await client.call("hashKV", { revision: 10 });
  await client.call("compact", { revision: 40, physical: true });
  const compacted = await client.call("hashKV", {});
  const at = (reply) => ({
    hash: reply.hash,
    compactRevision: reply.compactRevision,
    hashRevision: reply.hashRevision,
  });
  return {
    revision: header.revision,
    whole: at(whole),
    early: at(early),
    compacted: at(compacted),
  };
}
