// Defines the Vitest projects that test Portal against third-party clients, servers and test
// suites. test-files.mjs explains which file belongs to which project.
import { suiteProject } from "../../tools/test/project.mjs";
import { listTestFiles } from "./test-files.mjs";

const files = listTestFiles();

export default [
  project("interop", { group: "ci", isAlone: false }),
  project("interop:alone", { group: "ci", isAlone: true }),
  project("interop:release", { group: "release", isAlone: false }),
  project("interop:release-alone", { group: "release", isAlone: true }),
];

function project(name, { group, isAlone }) {
  return suiteProject(name, {
    include: files
      .filter((file) => file.group === group && file.isAlone === isAlone)
      .map(({ path }) => path),
    globalSetup: ["test/interop/global-setup.mjs"],
    // Loading extra CA certificates adds 50 ms to every start of Node. The suites start it thousands
    // of times and use only loopback.
    env: { NODE_EXTRA_CA_CERTS: "" },
    ...(isAlone && { maxWorkers: 1, sequence: { groupOrder: 1 } }),
  });
}
