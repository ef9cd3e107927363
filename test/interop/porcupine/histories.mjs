// Checks client histories for linearizability with the Go library Porcupine. The histories come
// from clusters of three and five real processes that are killed, paused, partitioned, slowed down
// and replaced. As a control, Porcupine must reject copies with an injected stale read.
import { spawnSync } from "node:child_process";
import { expect, test } from "vitest";
import { startCluster } from "../../support/cluster.mjs";
import { disasters, injectDisasters } from "../../support/disasters.mjs";
import { firstSeed } from "../../support/length.ts";
import { RecordedLoad, registerCalls } from "../../support/recorded-load.mjs";
import { Seeded } from "../../support/seeded.mjs";
import { binary } from "../binaries.mjs";

/** The real etcd can replace Portal, to validate the suite itself. */
const kind = process.env.PORTAL_TEST_SERVER ?? "portal";
const corruptedCopies = 6;
/**
 * To reject a read, Porcupine must try every subset of the key's earlier calls whose outcome is
 * unknown. With many of them, it runs out of time.
 */
const maxUnknownCalls = 4;

/** Declares the test of a cluster with `size` members, and its control. `pauseMs` paces each client. */
export function declareHistoryTests(size, { faults = Object.keys(disasters), pauseMs = 6 } = {}) {
  let history;

  test(`${size} members stay linearizable under ${faults.length} faults (seed ${firstSeed})`, async () => {
    history = await recordHistory(size, { faults, pauseMs }, new Seeded(firstSeed + size));
    // The verdict has the numbers of calls and keys.
    expect(checkHistory(history)).toMatch(/^ok [1-9]/);
  });

  test(`Porcupine rejects that history with an injected stale read (seed ${firstSeed})`, () => {
    expect(history, "the previous test recorded no history").toBeDefined();
    const random = new Seeded(firstSeed);
    for (let copy = 0; copy < corruptedCopies; copy += 1)
      expect(checkHistory(withStaleRead(history, random)), `copy ${copy}`).toMatch(/^illegal /);
  });
}

/**
 * Injects each fault once, in random order, under load. Resolves to the recorded calls as register
 * operations.
 */
async function recordHistory(size, { faults, pauseMs }, random) {
  const cluster = await startCluster({
    kinds: Array.from({ length: size }, () => kind),
    etcdBinary: kind === "etcd" ? binary("etcd") : undefined,
    args: ["--snapshot-count=500", "--snapshot-catchup-entries=200"],
  });
  try {
    const members = () => cluster.members;
    const load = new RecordedLoad({ members, random, clients: 10, keys: 16, pauseMs });
    try {
      await injectDisasters(cluster, random.shuffled(faults), random, {
        durationMs: 1_200,
      });
    } finally {
      await load.stop();
    }
    return registerCalls(load.calls);
  } finally {
    await cluster.stop();
  }
}

function checkHistory(history) {
  const clients = new Map();
  const numberOf = (client) => {
    const lane = client.split(".")[0];
    if (!clients.has(lane)) clients.set(lane, clients.size);
    return clients.get(lane);
  };
  const lines = history.map((call) => JSON.stringify(toLine(call, numberOf(call.client))));
  const result = spawnSync(binary("porcupine"), [], {
    input: lines.join("\n"),
    encoding: "utf8",
    maxBuffer: 1 << 26,
  });
  if (result.status !== 0) throw new Error(`porcupine failed: ${result.error ?? result.stderr}`);
  return result.stdout.trim().split("\n").at(-1);
}

function toLine({ key, input, output, invokedAt, returnedAt }, client) {
  return {
    client,
    key,
    kind: input.kind,
    value: (input.kind === "read" ? output.value : input.value) ?? null,
    expected: input.expected ?? null,
    succeeded: output?.succeeded ?? false,
    call: invokedAt,
    return: returnedAt === Number.POSITIVE_INFINITY ? null : returnedAt,
  };
}

/**
 * Returns a copy of the history in which one read returns a value that was overwritten before the
 * read started.
 */
function withStaleRead(history, random) {
  const unknown = history.filter(({ output }) => output === undefined);
  for (const [index, call] of random.shuffled([...history.entries()])) {
    if (call.input.kind !== "read") continue;
    const earlier = unknown.filter(
      (one) => one.key === call.key && one.invokedAt < call.returnedAt,
    );
    if (earlier.length > maxUnknownCalls) continue;
    const writes = history.filter(
      (other) =>
        other.key === call.key &&
        other.output?.kind === "written" &&
        other.returnedAt < call.invokedAt,
    );
    // Find an acknowledged write that a later write replaced before the read started. It must not
    // be a deletion, because another deletion could make the result legal.
    const older = writes.find(
      (write) =>
        write.input.value !== undefined &&
        write.input.value !== call.output.value &&
        writes.some((later) => later.invokedAt > write.returnedAt),
    );
    if (older)
      return history.with(index, { ...call, output: { kind: "value", value: older.input.value } });
  }
  throw new Error("the history has no read that can be made stale");
}
