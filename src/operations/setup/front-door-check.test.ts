// Tests the warning about a Caddy that hides cut responses.

import { expect, test } from "vitest";
import { caddyVersionWarnings } from "./front-door-check.ts";

const warningsFor = (output: string) => caddyVersionWarnings({ run: async () => output });

test.each(["2.6.2\n", "v2.7.5 h1:abc="])("setup names the fixed version for %j", async (output) => {
  expect(await warningsFor(output)).toEqual([expect.stringContaining("Caddy 2.7.6 fixes")]);
});

test.each(["v2.7.6", "v2.11.2 h1:abc=", "unknown"])("setup accepts %j", async (output) => {
  expect(await warningsFor(output)).toEqual([]);
});
