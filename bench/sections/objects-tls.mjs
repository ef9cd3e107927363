// The object workload over mutual TLS. The client's certificate names its user.
import { inTurn } from "../support/measure.mjs";
import { enableUsers, setUpObjects } from "../support/object-workload.mjs";

export { runObjectRound as run } from "../support/object-workload.mjs";
export const title = "Objects with users and mutual TLS";
export const isConcurrent = true;

export async function setUp(context) {
  const store = await inTurn(() => context.start({ tls: "mutual" }));
  await inTurn(() => enableUsers(store));
  return setUpObjects(context, store, 100_000);
}
