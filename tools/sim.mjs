// `npm run sim` builds if necessary and runs sim/run.ts. With `--member SEED`, or just a seed, it
// runs the single-member crash simulation instead, and with `--model` the model checker.
import { join } from "node:path";
import { ensureBuilt } from "./build.mjs";
import { requireNode, root, run, say } from "./support.mjs";

requireNode();
ensureBuilt();
const options = process.argv.slice(2);
const memberSeed = options[0] === "--member" ? options[1] : options[0];
if (options[0] === "--model") process.exit(await checkModel());
process.exit(/^\d+$/.test(memberSeed ?? "") ? await simulateMember(memberSeed) : await simulate());

async function simulateMember(seed) {
  const vitest = join(root, "node_modules/vitest/vitest.mjs");
  const { status } = await run(process.execPath, [vitest, "run", "sim/member-crash.test.ts"], {
    env: { ...process.env, PORTAL_SIM_SEED: seed },
  });
  say(status === 0 ? `seed ${seed}: passed` : `seed ${seed}: failed, see above`);
  return status;
}

async function checkModel() {
  // The search allocates many short-lived objects. Inlining costs more CPU time than it saves.
  const flags = [
    "--max-old-space-size=4096",
    "--min-semi-space-size=64",
    "--max-semi-space-size=64",
    "--single-threaded-gc",
    "--no-turbo-inlining",
  ];
  const program = join(root, "dist/sim/model/run.js");
  const { status } = await run(process.execPath, [...flags, program, ...options.slice(1)]);
  return status;
}

async function simulate() {
  const { status } = await run(process.execPath, [join(root, "dist/sim/run.js"), ...options]);
  return status;
}
