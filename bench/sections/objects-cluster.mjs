// The object workload on three members, with one client for each. It has half as many objects as
// on one member, because the members share the machine and creating objects takes much longer.
import { inTurn } from "../support/measure.mjs";
import { setUpObjects } from "../support/object-workload.mjs";

export { runObjectRound as run } from "../support/object-workload.mjs";
export const title = "Objects on three members";
export const isConcurrent = true;

export async function setUp(context) {
  const store = await inTurn(() => context.start({ size: 3 }));
  return setUpObjects(context, store, 50_000);
}
