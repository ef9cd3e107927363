// Runs the static checks as tests. The build checks the types of the product itself.
import { expect, test } from "vitest";
import { run, toolCommand } from "./support.mjs";

function tsc(project, name) {
  const cache = ["--incremental", "--tsBuildInfoFile", `node_modules/.cache/portal/${name}.json`];
  return toolCommand("tsc", "--noEmit", "-p", project, ...cache);
}

test.for([
  ["the files follow the rules of `npm run tidy`", [process.execPath, "tools/tidy/tidy.mjs"]],
  ["`npm run lint` finds nothing", toolCommand("biome", "check", "--error-on-warnings", ".")],
  ["the dashboard's page type-checks", tsc("src/dashboard/page/tsconfig.json", "page-types")],
  ["the tests and examples type-check", tsc("tsconfig.json", "test-types")],
])("%s", async ([, [program, ...words]]) => {
  const { status, output } = await run(program, words, { capture: true });
  expect(status, output).toBe(0);
});
