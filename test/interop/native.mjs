// Builds the example clients in examples/native-cpp and examples/native-java with their own build
// files, including the code that protoc generates. Runs them against Portal and checks their
// output.

import { join } from "node:path";
import { stripVTControlCharacters } from "node:util";
import { root, run } from "../../tools/support.mjs";
import { freePorts } from "../support/free-ports.mjs";
import { startPortal } from "../support/servers.mjs";
import { ensurePackages } from "./packages.mjs";
import { Suite } from "./support/suite.mjs";

const buildLimitMs = 5 * 60_000;
const expected = [
  "colour: green",
  "shape: (none)",
  "squares: 1000, the last one is 998001",
  "event: set example/colour blue",
  "event: delete example/colour",
  "error 3: etcdserver: key is not provided",
];

ensurePackages(["native"]);

const suite = new Suite("native");
const [port] = await freePorts(1);
const portal = await startPortal({ args: [`--listen-native-urls=127.0.0.1:${port}`] });
const address = ["127.0.0.1", String(port)];
const cppBuild = join(root, "test/interop/.cache/native-cpp");
const javaProject = join(root, "examples/native-java");

const cpp = build("C++", [
  ["cmake", "-S", join(root, "examples/native-cpp"), "-B", cppBuild],
  ["cmake", "--build", cppBuild],
]);
// Compile and run in one Maven invocation, because starting Maven takes longer than either step.
const java = build("Java", [
  [
    "mvn",
    "-q",
    "-B",
    "-f",
    javaProject,
    "compile",
    "exec:java",
    `-Dexec.args=${address.join(" ")}`,
  ],
]);
await check("C++", async () => {
  await cpp;
  return runChecked([join(cppBuild, "example"), ...address]);
});
await check("Java", () => java);
await portal.stop();
suite.finish();

/**
 * Runs `commands` in order, and resolves to the last one's output. The caller awaits it later, so
 * the two builds overlap.
 */
function build(name, commands) {
  const built = (async () => {
    let output = "";
    for (const command of commands) output = await runChecked(command);
    return output;
  })();
  built.catch((error) => console.log(`${name}: ${error.message}`));
  return built;
}

async function check(name, output) {
  const text = await output().catch((error) => error.message);
  await suite.test(name, () => {
    // Maven prints colour escape codes even in quiet mode.
    const lines = stripVTControlCharacters(text).trimEnd().split("\n");
    if (lines.join("\n") !== expected.join("\n")) throw new Error(`unexpected output:\n${text}`);
  });
}

async function runChecked([program, ...args]) {
  const signal = AbortSignal.timeout(buildLimitMs);
  const { status, output } = await run(program, args, { capture: true, signal });
  if (status !== 0) throw new Error(`${program} exited with status ${status}:\n${output}`);
  return output;
}
