// Runs the static checks of `npm test`. The build checks the types of the product itself, and
// test-types.process.test.mjs those of the tests.
import { expect, test } from "vitest";
import { run, toolCommand } from "./support.mjs";

test.for([
  ["the files follow the rules of tidy", [process.execPath, "tools/tidy/tidy.mjs"]],
  ["the linter finds nothing", toolCommand("biome", "check", "--error-on-warnings", ".")],
  [
    "the dashboard type-checks",
    toolCommand("tsc", "-p", "src/dashboard/page/tsconfig.json", "--noEmit"),
  ],
])("%s", async ([, [program, ...words]]) => {
  const { status, output } = await run(program, words, { capture: true });
  expect(status, output).toBe(0);
});
