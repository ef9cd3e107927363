// Runs Connect's conformance suite against Portal's gRPC server and client.
// It runs alone, because some cases must cancel a call in the 200 ms before the server completes it.
import { fileURLToPath } from "node:url";
import { expect, test } from "vitest";
import { binary } from "./binaries.mjs";
import { buildProgram } from "./programs/build.mjs";
import { outputOf } from "./programs/run-program.mjs";

const config = fileURLToPath(new URL("programs/conformance.yaml", import.meta.url));

test.each([
  ["server", 570],
  ["client", 646],
])("the %s passes all %i cases", async (mode, cases) => {
  const command = [process.execPath, buildProgram(`conformance-${mode}`)];
  const flags = ["--mode", mode, "--conf", config];
  const output = await outputOf(binary("connectconformance"), ...flags, "--", ...command);
  expect(output).toMatch(new RegExp(`^${cases} passed, 0 failed`, "m"));
});
