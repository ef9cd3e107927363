// Checks the types of the TypeScript files that the build omits.
import { expect, test } from "vitest";
import { run, toolCommand } from "./support.mjs";

test("the tests, benchmarks and examples type-check", async () => {
  const [program, ...words] = toolCommand("tsc", "-p", "tsconfig.json", "--noEmit");
  const { status, output } = await run(program, words, { capture: true });
  expect(status, output).toBe(0);
});
