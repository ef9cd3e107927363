// Defines the Vitest projects that test Portal against third-party clients, servers and test
// suites. test-files.mjs explains which file belongs to which project, and reruns/ adds
// the projects that repeat other tests with one component replaced.
import { availableParallelism } from "node:os";
import { suiteProject } from "../../tools/test/project.mjs";
import { reruns } from "./reruns/reruns.mjs";
import { listTestFiles } from "./test-files.mjs";

const files = listTestFiles();

const alone = {
  maxWorkers: 1,
  sequence: { groupOrder: 1 },
  // The concurrent tests of go-suites/ keep about two thirds of a core busy each.
  maxConcurrency: Math.floor(availableParallelism() * 1.5),
};

export default [
  project("interop", { include: pathsOf("ci", false) }),
  project("interop:alone", { include: pathsOf("ci", true), ...alone }),
  project("interop-release", { include: pathsOf("release", false) }),
  project("interop-release:alone", { include: pathsOf("release", true), ...alone }),
  ...Object.entries(reruns).map(([name, options]) => project(name, options)),
];

function pathsOf(group, isAlone) {
  return files
    .filter((file) => file.group === group && file.isAlone === isAlone)
    .map(({ path }) => path);
}

function project(name, { env, ...options }) {
  return suiteProject(name, {
    globalSetup: ["test/interop/global-setup.mjs"],
    env: {
      // Loading extra CA certificates adds 50 ms to every start of Node. The suites start it
      // thousands of times and use only loopback.
      NODE_EXTRA_CA_CERTS: "",
      PORTAL_TEST_CALL_TIMEOUT_MS: "20000",
      ...env,
    },
    ...options,
  });
}
