// Lists 100 keys one revision back, as every later page of a paged list does, before and after
// those keys are rewritten many times. The cost should not depend on their history.
import assert from "node:assert/strict";
import { op, prefix } from "../../dist/src/index.js";
import { drive, elapsedMs, settle } from "../support/measure.mjs";
import { median } from "../support/report.mjs";

export const title = "A list beside hot keys";

const keys = 100;

export async function run({ start, scaled, record }) {
  const store = await start();
  const client = store.client();
  const puts = Array.from({ length: keys }, (_, index) => op.put(`/leases/${index}`, "x"));
  const rewrite = () =>
    client
      .txn()
      .do(...puts)
      .commit();
  for (const count of [5, scaled(10_000)]) {
    await drive({ inFlight: 32, count }, rewrite);
    const revision = (await rewrite()).revision - 1;
    await settle(store);
    const list = async () => {
      assert.equal((await client.getAll(prefix("/leases/"), { revision })).kvs.length, keys);
    };
    await drive({ durationMs: scaled(300) }, list);
    const timesMs = [];
    while (timesMs.length < 30) timesMs.push(await elapsedMs(list));
    record(`List after ${(count * keys).toLocaleString("en-US")} writes, ms`, median(timesMs));
  }
}
