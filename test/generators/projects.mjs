// The test that deploys the projects of real frameworks. It needs Debian, Go, npm's registry and PyPI.
import { suiteProject } from "../../tools/test/project.mjs";

export default [suiteProject("generators", { include: ["test/generators/*.test.mjs"], env: {} })];
