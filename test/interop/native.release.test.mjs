// Builds the example clients in examples/native-cpp and examples/native-java with their own build
// files, including the code that protoc generates. Runs them against Portal and checks their
// output.

import { join } from "node:path";
import { stripVTControlCharacters } from "node:util";
import { afterAll, beforeAll, expect, test } from "vitest";
import { root } from "../../tools/support.mjs";
import { freePorts } from "../support/free-ports.mjs";
import { startPortal } from "../support/servers.mjs";
import { outputOf } from "./programs/run-program.mjs";

const expected = [
  "colour: green",
  "shape: (none)",
  "squares: 1000, the last one is 998001",
  "event: set example/colour blue",
  "event: delete example/colour",
  "error 3: etcdserver: key is not provided",
];

let portal;
let address;

beforeAll(async () => {
  const [port] = await freePorts(1);
  portal = await startPortal({ args: [`--listen-native-urls=127.0.0.1:${port}`] });
  address = ["127.0.0.1", String(port)];
});
afterAll(() => portal?.stop());

test("the C++ client prints the expected output", async () => {
  const build = join(root, "test/interop/.cache/native-cpp");
  await outputOf("cmake", "-S", join(root, "examples/native-cpp"), "-B", build);
  await outputOf("cmake", "--build", build);
  expect(linesOf(await outputOf(join(build, "example"), ...address))).toEqual(expected);
});

test("the Java client prints the expected output", async () => {
  const flags = ["-q", "-B", "-f", join(root, "examples/native-java")];
  // One invocation compiles and runs, because starting Maven takes longer than either step.
  const goals = ["compile", "exec:java", `-Dexec.args=${address.join(" ")}`];
  expect(linesOf(await outputOf("mvn", ...flags, ...goals))).toEqual(expected);
});

/** Maven prints colour escape codes even in quiet mode. */
function linesOf(output) {
  return stripVTControlCharacters(output).trimEnd().split("\n");
}
