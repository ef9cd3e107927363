// Kills a member with SIGKILL at random moments under load. After a restart it must have every
// acknowledged write, and may also have the writes that were in flight. Transactions must be
// atomic, and the revision must never decrease.
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, expect, test } from "vitest";
import { Random } from "../../src/base/random.ts";
import { patienceMs } from "../../src/base/testing/patience.ts";
import { connect } from "../support/etcd-client.mjs";
import { byLength } from "../support/length.ts";
import { type Server, startPortal } from "../support/servers.mjs";
import { Ledger } from "./ledger.ts";

const rounds = byLength({ short: 2, full: 4, long: 200 });
const roundsPerFolder = 50;
const lanes = 24;
const seed = 20_261_121;
const longestLoadMs = 220;

const root = mkdtempSync(join(tmpdir(), "portal-kill-"));
afterAll(() => rmSync(root, { recursive: true, force: true }));

test(`${rounds} kills at random moments under load lose nothing`, {
  timeout: rounds * patienceMs,
}, async () => {
  const random = new Random(seed);
  let acknowledged = 0;
  for (let done = 0; done < rounds; done += roundsPerFolder) {
    const dataDir = join(root, `data-${done}`);
    const count = Math.min(roundsPerFolder, rounds - done);
    acknowledged += await killRepeatedly(dataDir, count, random, done);
    rmSync(dataDir, { recursive: true, force: true });
  }
  // The test proves nothing unless writes succeeded. The bound is low to allow for slow machines.
  expect(acknowledged).toBeGreaterThan(rounds);
});

/**
 * Repeatedly starts, verifies, loads and kills a member on one data directory. Resolves to the
 * number of acknowledged writes.
 */
async function killRepeatedly(dataDir: string, count: number, random: Random, firstRound: number) {
  const ledger = new Ledger(lanes);
  for (let round = 0; round <= count; round += 1) {
    const server = await startPortal({ dataDir });
    const client = connect(server.endpoint);
    try {
      expect(await ledger.verify(client), `after kill ${firstRound + round}`).toEqual([]);
      if (round === count) break;
      await loadAndKill(server, client, ledger, random);
    } finally {
      client.close();
      await server.kill();
    }
  }
  return ledger.acknowledgedCount;
}

async function loadAndKill(
  server: Server,
  client: ReturnType<typeof connect>,
  ledger: Ledger,
  random: Random,
) {
  let isOver = false;
  const load = ledger.load(client, random, () => isOver);
  // On a busy machine the kill could always come before the first write completes, so some rounds
  // wait for acknowledgements first.
  if (random.chance(0.5) || ledger.acknowledgedCount === 0) {
    const enough = ledger.acknowledgedCount + lanes;
    await expect.poll(() => ledger.acknowledgedCount, { interval: 1 }).toBeGreaterThan(enough);
  }
  await new Promise((resolve) => setTimeout(resolve, random.between(1, longestLoadMs)));
  await server.kill();
  isOver = true;
  await load;
}
