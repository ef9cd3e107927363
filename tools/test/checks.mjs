// The source checks that run alongside the tests. They omit the type check of src/ and sim/, which
// the build performs.
import { say, toolCommand } from "../support.mjs";

const tsc = (project) => toolCommand("tsc", "--noEmit", "-p", project);

const checks = {
  tidy: { title: "tidy", command: [process.execPath, "tools/tidy/tidy.mjs"], script: "tidy" },
  lint: {
    title: "lint and format",
    command: toolCommand("biome", "check", "--error-on-warnings"),
    script: "format",
  },
  pageTypes: {
    title: "types of the dashboard's page",
    command: tsc("src/dashboard/page/tsconfig.json"),
    script: "typecheck",
  },
  testTypes: { title: "types of the tests", command: tsc("tsconfig.json"), script: "typecheck" },
};

/** Runs all the named checks, even if one fails. */
export async function runChecks(names, scope, tally) {
  for (const name of names) {
    const { title, command, script } = checks[name];
    const { status, output } = await scope.run(command, { capture: true });
    if (scope.isEnded) return;
    if (status === 0) {
      say(`${title}: ok`);
      continue;
    }
    console.log(output.trimEnd());
    tally.add({ type: "failed", name: title, message: `rerun with: npm run ${script}` });
  }
}
