// Measures `portal ls` and `portal du` on ten folders that hold a million keys. The goal for the
// listing is 100 ms. The whole command also starts Node.js and connects.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { Client, op } from "../../dist/src/client/index.js";
import { KeyWalk } from "../../dist/src/operations/key-listing/key-walk.js";
import { walkLevel } from "../../dist/src/operations/key-listing/walk-level.js";
import { portalScript } from "../../test/support/servers.mjs";
import { drive, elapsedMs, settle } from "../support/measure.mjs";
import { putsPerTxn } from "../support/random-keys.mjs";
import { median } from "../support/report.mjs";

export const title = "Listing keys";
export const maxRounds = 1;

const prefix = "/registry/";
const folders = Array.from({ length: 10 }, (_, index) => `${prefix}kind-${index}/`);
const value = Buffer.alloc(100, "value");

export async function run({ start, defer, scaled, record }) {
  const keys = scaled(1_000_000 / putsPerTxn) * putsPerTxn;
  const store = await start();
  const client = new Client(store.clientOptions());
  defer(() => client.close());
  await drive({ inFlight: 8, count: keys / putsPerTxn }, (index) => {
    const put = (_, at) => op.put(`${folders[at % folders.length]}object-${index}-${at}`, value);
    return client
      .txn()
      .do(...Array.from({ length: putsPerTxn }, put))
      .commit();
  });
  await settle(store);

  const list = async () => {
    const walk = new KeyWalk({ prefix: Buffer.from(prefix) }, client);
    const names = [];
    for await (const entries of walkLevel(walk, { separator: Buffer.from("/") })) {
      names.push(...entries.map(({ key }) => Buffer.from(key).toString()));
    }
    assert.deepEqual(names, folders);
  };
  const endpoints = `--endpoints=${store.members[0].endpoint}`;
  const portal = async (...args) =>
    (await promisify(execFile)(portalScript, [...args, endpoints])).stdout;
  const ls = async () => assert.equal(await portal("ls", prefix), `${folders.join("\n")}\n`);
  const du = async () =>
    assert.equal(JSON.parse(await portal("du", prefix, "-w", "json")).total.keys, keys);

  const level = `ten entries above ${keys.toLocaleString("en-US")} keys`;
  record(`First listing of ${level}, ms`, await elapsedMs(list));
  record("Later listings, ms", await medianMs(list));
  record("Whole command `portal ls`, ms", await medianMs(ls));
  record("Whole command `portal get` of one key, ms", await medianMs(() => portal("get", prefix)));
  record("Whole command `portal du`, s", (await elapsedMs(du)) / 1000);
}

async function medianMs(work) {
  const times = [];
  while (times.length < 11) times.push(await elapsedMs(work));
  return median(times);
}
