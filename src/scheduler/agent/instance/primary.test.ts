import { expect, test } from "vitest";
import { workerSpecSchema } from "../../shared/model/worker-spec.ts";
import { reloadKeyOf } from "./primary.ts";

test.each([
  [1, { keep: ["data"], site: {} }, false],
  [2, { keep: ["data"], site: {} }, true],
  [1, { keep: ["data"] }, true],
  [1, { site: {} }, true],
])("a cluster of %i with %j can be reloaded: %s", (processes, fields, canReload) => {
  const run = { command: ["node", "server.js"], cluster: { processes } };
  const spec = workerSpecSchema.parse({ name: "web", run, ...fields });
  expect(reloadKeyOf(spec) !== undefined).toBe(canReload);
});
