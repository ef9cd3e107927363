// The source checks that run alongside the tests. They omit the type check of src/ and sim/, which
// the build performs.
import { say, toolCommand } from "../support.mjs";
import { pathsToLint, recordLint } from "./lint-cache.mjs";

const tsc = (project, name) => () => {
  const cache = ["--incremental", "--tsBuildInfoFile", `node_modules/.cache/portal/${name}.json`];
  return toolCommand("tsc", "--noEmit", "-p", project, ...cache);
};
/** Without any path, Biome would check all files. */
const biome = ["check", "--error-on-warnings", "--no-errors-on-unmatched", "biome.json"];

const checks = {
  tidy: { title: "tidy", command: () => [process.execPath, "tools/tidy/tidy.mjs"], script: "tidy" },
  lint: {
    title: "lint and format",
    command: (repository) => toolCommand("biome", ...biome, ...pathsToLint(repository)),
    onPassed: recordLint,
    script: "format",
  },
  pageTypes: {
    title: "types of the dashboard's page",
    command: tsc("src/dashboard/page/tsconfig.json", "page-types"),
    script: "typecheck",
  },
  testTypes: {
    title: "types of the tests",
    command: tsc("tsconfig.json", "test-types"),
    script: "typecheck",
  },
};

/** Runs all the named checks, even if one fails. */
export async function runChecks(names, repository, scope, tally) {
  for (const name of names) {
    const { title, command, script, onPassed } = checks[name];
    const startedAt = Date.now();
    const { status, output } = await scope.run(command(repository), { capture: true });
    if (scope.isEnded) return;
    if (status === 0) {
      onPassed?.(repository, startedAt);
      say(`${title}: ok`);
      continue;
    }
    console.log(output.trimEnd());
    tally.add({ type: "failed", name: title, message: `rerun with: npm run ${script}` });
  }
}
