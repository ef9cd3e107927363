// The workload of objects-tls.mjs with an I/O thread. It has no baseline of its own.
import { enableUsers, setUpObjects } from "../support/object-workload.mjs";

export { runObjectRound as run } from "../support/object-workload.mjs";
export const title = "Objects with users, mutual TLS and `--io-threads 1`";
export const isPortalOnly = true;
export const isConcurrent = true;

export async function setUp(context) {
  const store = await context.start({ tls: "mutual", args: ["--io-threads=1"] });
  await enableUsers(store);
  return setUpObjects(context, store, 100_000);
}
