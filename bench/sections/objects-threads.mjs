// The workload of objects-tls.mjs with an I/O thread. It has no baseline of its own.
import { inTurn } from "../support/measure.mjs";
import { enableUsers, setUpObjects } from "../support/object-workload.mjs";

export { runObjectRound as run } from "../support/object-workload.mjs";
export const title = "Objects with users, mutual TLS and `--io-threads 1`";
export const isPortalOnly = true;
export const isConcurrent = true;

export async function setUp(context) {
  const store = await inTurn(() => context.start({ tls: "mutual", args: ["--io-threads=1"] }));
  await inTurn(() => enableUsers(store));
  return setUpObjects(context, store, 100_000);
}
