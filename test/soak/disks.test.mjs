// The disk soak runs three members on loop devices under a paced, recorded load, and injects the
// faults of disk-faults.mjs. The cluster must become whole after every round without an operator, and
// no member may exit. The seed fixes the choice of faults, but not their timing.
//
//     PORTAL_TEST_MINUTES     the duration, which is extended if no fault has hit a repair yet
//     PORTAL_TEST_ROUNDS      the cycle of rounds, "one,all,one,away,outage" by default
//     PORTAL_TEST_FAULT_LOG   the file for the faults and the members' logs
import assert from "node:assert/strict";
import { appendFileSync, mkdirSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { afterAll, beforeAll, onTestFinished, test } from "vitest";
import { root } from "../../tools/support.mjs";
import { HistoryChecker } from "../support/check-history.mjs";
import { startCluster } from "../support/cluster.mjs";
import { skipAfterFailure } from "../support/hooks.mjs";
import { byLength, firstSeed } from "../support/length.ts";
import { prepareLoopDisks } from "../support/loop-disk.mjs";
import { RecordedLoad } from "../support/recorded-load.mjs";
import { assertWhole, flush, runPortal, waitUntilRepaired } from "../support/repair.mjs";
import { Seeded } from "../support/seeded.mjs";
import { retry } from "../support/until.mjs";
import { DiskFaults } from "./disk-faults.mjs";
import { positiveNumber } from "./settings.mjs";

/** Only catches hangs, because the machine may be busy. */
const patienceMs = 600_000;
/** The longest extension of a run. Whether a fault hits a repair depends on timing. */
const maxExtensionMs = 300_000;
const roundsPerCompaction = 4;
/** The kinds of round. Each receives whether it should disturb its repair. */
const roundKinds = {
  one: (isDisturbed) => faults.injectDamage(isDisturbed),
  outage: () => faults.injectOutage(),
  all: (isDisturbed) => faults.injectSharedDamage(isDisturbed),
  away: () => faults.injectAbsence(waitForWrites),
};

const minutes = positiveNumber("PORTAL_TEST_MINUTES", byLength({ short: 2, full: 2, long: 30 }));
const runMs = minutes * 60_000;
const rounds = (process.env.PORTAL_TEST_ROUNDS ?? "one,all,one,away,outage").split(",");
for (const kind of rounds)
  assert.ok(Object.hasOwn(roundKinds, kind), `PORTAL_TEST_ROUNDS has no kind "${kind}"`);
const logFile =
  process.env.PORTAL_TEST_FAULT_LOG ?? join(root, "node_modules/.cache/portal/disk-soak.log");

/** Counted from the logs, because a member's counters do not survive a power cut. */
const repairs = { database: 0, log: 0, manifest: 0, rebuild: 0 };
const history = new HistoryChecker();
let compactedRevision = 1;
let cluster;
let load;
let faults;

beforeAll(async () => {
  const obstacle = prepareLoopDisks();
  if (obstacle) throw new Error(`Cannot run the disk soak: ${obstacle}.`);
  mkdirSync(dirname(logFile), { recursive: true });
  writeFileSync(logFile, "");
  console.log(`The faults and the members' logs go to ${logFile}.`);
  cluster = await startCluster({
    kinds: ["portal", "portal", "portal"],
    hasLoopDisks: true,
    args: [
      ...["--snapshot-count=50", "--snapshot-catchup-entries=20", "--max-wals=2"],
      ...["--max-repairs-per-hour=1000", "--log-level=info"],
    ],
    onLine({ name }, line) {
      appendFileSync(logFile, `${name} ${line}\n`);
      const kind = /"(?:repaired the|rewrote a damaged) (database|log|manifest)/.exec(line)?.[1];
      if (kind) repairs[kind] += 1;
      if (line.includes('"rebuilt the database')) repairs.rebuild += 1;
    },
  });
  load = new RecordedLoad({
    members: () => cluster.members,
    random: new Seeded(firstSeed + 1),
    clients: 6,
    pauseMs: 150,
    maxValueBytes: 200_000,
  });
  faults = new DiskFaults({ cluster, random: new Seeded(firstSeed), note });
});
afterAll(async () => {
  await load?.stop();
  await cluster?.stop();
});
skipAfterFailure({ firstOnly: true });

const timeout = runMs + maxExtensionMs + patienceMs;

test(`the cluster heals after every round (seed ${firstSeed})`, { timeout }, async () => {
  onTestFinished(async () => {
    await load.stop();
    console.table(Object.fromEntries([...faults.counts].sort()));
    console.log(describeTotals());
  });
  const deadline = performance.now() + runMs;
  await waitForWrites();
  for (const member of cluster.members) await retry(() => flush(member));
  for (let round = 1; performance.now() < deadline + maxExtensionMs; round += 1) {
    const isExtended = performance.now() >= deadline;
    if (isExtended && !lacksDisturbedRepair()) break;
    const kind = isExtended ? "one" : rounds[(round - 1) % rounds.length];
    const cycle = Math.floor((round - 1) / rounds.length);
    await roundKinds[kind](isExtended || cycle % 3 !== 1);
    const startedMs = performance.now();
    await waitUntilRepaired(cluster);
    assertNoExit();
    faults.assertTablesReplaced();
    const seconds = ((performance.now() - startedMs) / 1000).toFixed(1);
    note(`round ${round} healed after ${seconds} s; ${describeTotals()}`);
    load.switchKeys();
    await waitForWrites();
    if (round % roundsPerCompaction === 0) await compact();
  }
});

test("all members are healthy, with sound files and equal hashes", async () => {
  await assertWhole(cluster);
  await retry(async () => {
    const { status, output } = await runPortal(cluster.members[0], "cluster", "health");
    assert.equal(status, 0, output);
  });
  assertNoExit();
});

test("the history is linearizable, and every member has every acknowledged write", async () => {
  for (const member of cluster.members) await retry(() => load.readAll(member));
  await retry(() => history.collect(cluster, compactedRevision + 1));
  const { problems, gaveUp } = history.check(load.calls);
  assert.deepEqual(
    problems.slice(0, 10).map((text) => text.slice(0, 1_000)),
    [],
  );
  if (gaveUp.length > 0)
    note(`${gaveUp.length} keys were checked only by revision, without the search`);
});

test("the run repaired members and disturbed a repair", () => {
  assert.ok(repairs.database + repairs.log > 0);
  assert.ok(!lacksDisturbedRepair(), "no fault was injected during a repair");
});

/** Only rounds of the kind "one" wait for a repair to begin before they disturb it. */
function lacksDisturbedRepair() {
  const counts = [...faults.counts.values()];
  return rounds.includes("one") && !counts.some(({ duringRepair }) => duringRepair > 0);
}

async function waitForWrites() {
  const goal = load.acknowledgedWrites + 30;
  await retry(async () => assert.ok(load.acknowledgedWrites >= goal, "no write succeeds"));
}

/** Saves the history for the final check, and then compacts it while the next round begins. */
async function compact() {
  const revision = await retry(() => history.collect(cluster, compactedRevision + 1));
  compactedRevision = revision;
  // If the call fails, the next compaction covers these revisions too.
  await cluster.members[0].client
    .call("compact", { revision })
    .catch((error) => note(error.message));
}

/** A power cut restarts a member that has exited, but does not reset `lastExit`. */
function assertNoExit() {
  for (const { name, lastExit } of cluster.members)
    assert.ok(!lastExit, `${name} exited:\n${lastExit?.output.slice(-2_000)}`);
}

function note(text) {
  const line = `${new Date().toISOString().slice(11, 23)} ${text}`;
  console.log(line);
  appendFileSync(logFile, `${line}\n`);
}

function describeTotals() {
  const calls = `${load.calls.length} calls, ${load.acknowledgedWrites} acknowledged writes`;
  const kinds = Object.entries(repairs).map(([kind, count]) => `${count} ${kind}`);
  return `${calls}; repairs: ${kinds.join(", ")}`;
}
