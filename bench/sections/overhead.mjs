// Shows a small change in the CPU time per request. Run it as `npm run bench -- commit REVISION overhead`.
import { requireH2load } from "../support/h2load.mjs";
import { runOverheadWorkload } from "../support/overhead-workload.mjs";

export const title = "CPU time per request, in turns";
export const prepare = requireH2load;
export const isConcurrent = true;

export async function run(context) {
  await runOverheadWorkload(context, await context.start(), { withReads: true });
}
