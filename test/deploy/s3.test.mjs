// Backs up to SeaweedFS, which verifies signatures, and restores from it. The steps are in
// s3/scenario.mjs. They run with the servers in namespaces that have only a loopback interface.
import { spawn } from "node:child_process";
import { join } from "node:path";
import { afterAll, beforeAll, test } from "vitest";
import { needPackages } from "../../tools/debian-packages.mjs";
import { skipAfterFailure, useFolder } from "../support/hooks.mjs";
import { seaweedFs } from "./backups.mjs";
import { packagesFor } from "./packages.mjs";
import { steps } from "./s3/scenario.mjs";
import { StepRunner } from "./step-runner.mjs";

const folder = useFolder("s3");
let runner;

beforeAll(() => {
  needPackages(packagesFor.s3);
  const env = {
    ...process.env,
    WEED: seaweedFs(),
    AWS_SDK_JS_NODE_VERSION_SUPPORT_WARNING_DISABLED: "true",
  };
  // The runner is process 1, so the kernel stops the servers when it exits.
  const namespaces = ["--net", "--pid", "--fork", "--kill-child", "--mount-proc"];
  runner = new StepRunner(join(import.meta.dirname, "s3/scenario.mjs"), (command, stdio) =>
    spawn("unshare", [...namespaces, ...command], { cwd: folder, env, stdio }),
  );
});
afterAll(() => runner?.close());
skipAfterFailure();

for (const title of Object.keys(steps)) test(title, () => runner.run(title));
