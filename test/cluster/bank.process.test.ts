// Runs a program without any error handling on three members that are killed, paused and restarted.
// Every write must succeed and take effect once.

import { expect, onTestFinished, test, vi } from "vitest";
import { Random } from "../../src/base/random.ts";
import { patience, patienceMs } from "../../src/base/testing/patience.ts";
import { Client, compare, op, prefix } from "../../src/client/index.ts";
import { type Member, startCluster } from "../support/cluster.mjs";
import { byLength } from "../support/length.ts";

const faults = byLength({ short: 3, full: 3, long: 100 });
const accounts = ["a", "b", "c", "d", "e", "f"].map((name) => `account/${name}`);

test(`a bank runs through ${faults} faults with no error and exact balances`, {
  timeout: faults * patienceMs,
}, async () => {
  const cluster = await startCluster({ kinds: ["portal", "portal", "portal"], hasProxies: false });
  onTestFinished(() => cluster.stop());
  const { members, endpoints } = cluster;
  const random = new Random(1);
  // Each teller starts on another member.
  const clients = members.map((_, at) => {
    const order = [...endpoints.slice(at), ...endpoints.slice(0, at)];
    return new Client({ endpoints: order, timeoutMs: patienceMs });
  });
  onTestFinished(async () => void (await Promise.all(clients.map((client) => client.close()))));
  const balances = new Map(accounts.map((name) => [name, 0]));
  const transfers = clients.map(() => 0);
  let [receipts, isOver] = [0, false];

  async function transfer(client: Client): Promise<void> {
    const [from, to] = random.shuffle([...accounts]) as [string, string];
    const amount = random.between(1, 100);
    await client.updateAll(
      [from, to],
      (pairs) => pairs.map((pair, at) => String(Number(pair?.text ?? 0) + (at ? amount : -amount))),
      { maxAttempts: 10_000 },
    );
    balances.set(from, balances.get(from)! - amount).set(to, balances.get(to)! + amount);
    const key = `receipt/${receipts++}`;
    const claim = client.txn().when(compare.missing(key)).do(op.put(key, "issued"));
    const [{ succeeded }, { deleted }] = await Promise.all([claim.commit(), client.delete(key)]);
    expect([key, succeeded, deleted]).toEqual([key, true, 1]);
  }

  const tellers = Promise.all(
    [...clients, ...clients].map(async (client, at) => {
      for (; !isOver; transfers[at % clients.length]!++) await transfer(client);
    }),
  );
  const untilAllProgress = () => {
    const before = [...transfers];
    const hasProgressed = () => transfers.every((count, at) => count > before[at]! + 4);
    return Promise.race([tellers, vi.waitUntil(hasProgressed, patience)]);
  };
  for (let fault = 0; fault < faults; fault++) {
    await untilAllProgress();
    const member: Member = random.chance(0.5) ? await cluster.leader() : random.pick(members);
    if (fault % 3 === 0) await member.kill();
    else if (fault % 3 === 1) member.pause();
    else await member.terminate();
    await untilAllProgress();
    if (member.isPaused) member.resume();
    else await member.start();
    await cluster.waitUntilHealthy();
  }
  isOver = true;
  await tellers;
  const { kvs } = await clients[0]!.getAll(prefix(""));
  expect(new Map(kvs.map((kv) => [kv.keyText, Number(kv.text)]))).toEqual(balances);
});
