// The object workload on one member.
import { runObjectWorkload } from "../support/object-workload.mjs";

export const title = "Objects on one member";

export async function run(context) {
  await runObjectWorkload(context, await context.start(), { objects: 100_000, updateMs: 10_000 });
}
