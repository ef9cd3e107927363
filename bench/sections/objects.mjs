// The object workload on one member.
import { inTurn } from "../support/measure.mjs";
import { setUpObjects } from "../support/object-workload.mjs";

export { runObjectRound as run } from "../support/object-workload.mjs";
export const title = "Objects on one member";
export const isConcurrent = true;

export async function setUp(context) {
  return setUpObjects(context, await inTurn(() => context.start()), 100_000);
}
