// Runs a real member whose heap is far too small to hold an object for each key that one entry
// changes.

import { expect, onTestFinished, test } from "vitest";
import type {
  LeaseTimeToLiveResponse,
  RangeResponse,
  TxnResponse,
} from "../../src/wire/generated/rpc.ts";
import { connect } from "../support/etcd-client.mjs";
import { startPortal } from "../support/servers.mjs";

const keyCount = 40_000;
const keysPerTxn = 1000;
const everything = { key: Buffer.from([0]), rangeEnd: Buffer.from([0]) };
const keyOf = (number: number) =>
  Buffer.from(`${String(number).padStart(5, "0")}/`.padEnd(900, "k"));

test("a lease and a delete can cover more keys than fit in the heap, including after a crash", async () => {
  const options = {
    args: ["--max-txn-ops", String(keysPerTxn), "--unsafe-no-fsync"],
    nodeFlags: ["--max-old-space-size=56", "--max-semi-space-size=2"],
  };
  const first = await startPortal(options);
  onTestFinished(() => first.stop());
  let client = connect(first.endpoint);
  onTestFinished(() => client.close());
  const count = async (revision: number) =>
    (await client.call<RangeResponse>("range", { ...everything, countOnly: true, revision })).count;

  await client.call("leaseGrant", { ID: 1n, TTL: 3600 });
  for (let from = 0; from < keyCount; from += keysPerTxn) {
    const success = Array.from({ length: keysPerTxn }, (_, i) => ({
      request: { $case: "requestPut", value: { key: keyOf(from + i), lease: 1n } },
    }));
    await client.call<TxnResponse>("txn", { success });
  }
  const { keys, header } = await client.call<LeaseTimeToLiveResponse>("leaseTimeToLive", {
    ID: 1n,
    keys: true,
  });
  expect(keys.length).toBe(keyCount);
  const revision = header?.revision ?? 0;
  // The call may time out on a busy machine, but the delete is still applied.
  await client.call("deleteRange", everything).catch(() => {});
  await expect.poll(() => count(0)).toBe(0);

  await first.kill();
  client.close();
  const second = await startPortal({ ...options, dataDir: first.dataDir });
  onTestFinished(() => second.stop());
  client = connect(second.endpoint);
  expect([await count(revision), await count(0)]).toEqual([keyCount, 0]);
});
