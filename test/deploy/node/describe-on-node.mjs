// Reports the steps of a scenario on a new Kubernetes node as tests.
import assert from "node:assert/strict";
import { join } from "node:path";
import { afterAll, beforeAll, describe, test } from "vitest";
import { logOnFailure, skipAfterFailure } from "../../support/hooks.mjs";
import { hostState } from "./host.mjs";
import { defaultSetup, diagnose, startNode, stepRunnerIn } from "./node.mjs";

const isSkipped = process.env.PORTAL_SKIP_KUBERNETES_NODE === "1";

/**
 * Defines the tests of the scenario at the given path, followed by those of the node's isolation.
 * `prepare` returns further options for `startNode`. With `isBare`, the scenario must create the
 * cluster itself.
 */
export function describeOnNode(scenario, { isBare = false, prepare } = {}) {
  describe.skipIf(isSkipped)("on a Kubernetes node", () => {
    let before;
    let node;
    beforeAll(async () => {
      const options = prepare?.();
      before = hostState();
      node = await startNode(options);
    });
    afterAll(() => node?.stop());

    const describeSteps = (title, paths) =>
      describe(title, async () => {
        skipAfterFailure();
        logOnFailure(() => diagnose(node));
        for (const path of paths) {
          let runner;
          beforeAll(() => {
            runner = stepRunnerIn(node, path);
          });
          afterAll(() => runner?.close());
          const { steps } = await import(path);
          for (const step of Object.keys(steps)) test(step, () => runner.run(step));
        }
      });
    describeSteps("the scenario", isBare ? [scenario] : [defaultSetup, scenario]);
    describeSteps("the isolation", [join(import.meta.dirname, "isolation.mjs")]);

    test("the node leaves the host unchanged", async () => {
      await node.stop();
      assert.deepEqual(hostState(node.folder), before);
    });
  });
}
