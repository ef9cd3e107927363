import { expect, test } from "vitest";
import { commandJob } from "./commands.ts";
import { workerSpecSchema } from "./worker-spec.ts";

test("a command has neither the reservations nor the limits of an instance", () => {
  const run = { shell: "true" };
  const resources = { cpu: 0.1, cpuMax: 0.2, memoryBytes: 1 << 20, memoryBytesMax: 2 << 20 };
  const spec = workerSpecSchema.parse({ name: "shop", run, resources });
  expect(commandJob(spec, { run }).resources).toEqual({ cpu: 0, memoryBytes: 0 });
});
