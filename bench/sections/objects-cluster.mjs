// The object workload on three members, with one client for each. It has half as many objects as
// on one member, because the members share the machine and creating objects takes much longer.
import { runObjectWorkload } from "../support/object-workload.mjs";

export const title = "Objects on three members";

export async function run(context) {
  const store = await context.start({ size: 3 });
  await runObjectWorkload(context, store, { objects: 50_000, updateMs: 5_000 });
}
