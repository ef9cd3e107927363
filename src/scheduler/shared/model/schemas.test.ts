// Checks that the reference pages match the schemas, and that the schemas stay compatible with
// earlier releases.

import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { keys, plannerElection, prefixes } from "./keys.ts";
import { jsonSchemaOf, recordSchemas } from "./schemas.ts";
import { workerSpecSchema } from "./worker-spec.ts";

const page = readFileSync(
  new URL("../../../../docs/internals/scheduler-keys.md", import.meta.url),
  "utf8",
);
const rows = page.split("\n").filter((line) => line.startsWith("| `scheduler"));

test("the page about keys has a row for each kind of record", () => {
  for (const kind of Object.keys(recordSchemas)) {
    const prefix = prefixes[kind as keyof typeof prefixes];
    const row = rows.find((line) => line.startsWith(`| \`${prefix}`));
    expect(row, prefix).toBeDefined();
  }
  expect(rows).toHaveLength(Object.keys(recordSchemas).length + 7);
  expect(page).toContain(`| \`${keys.commitFence}\``);
  expect(page).toContain(`| \`${plannerElection}/`);
  expect(page).toContain(`| \`${prefixes.logChunks}`);
  expect(page).toContain(`| \`${prefixes.artifactChunks}`);
});

// Planners of earlier releases ignore a worker whose record has an unknown field. A new default
// would put that field into every record, so this list must not grow.
test("only the released fields have a default", () => {
  const schedule = { cron: "* * * * *" };
  const checks = { ready: { probe: { message: "ready" } } };
  const spec = workerSpecSchema.parse({ name: "demo", run: { module: "a.js" }, schedule, checks });
  const keysOf = (value: unknown): string =>
    Object.entries(value ?? {})
      .map(([key, inner]) => (typeof inner === "object" ? `${key}(${keysOf(inner)})` : key))
      .join(" ");
  expect(keysOf(spec)).toBe(
    [
      "name kind run(module arguments() threadCount) count schedule(cron timeZone overlap makeUpMs)",
      "environment() secrets() configuration() resources(cpu memoryBytes)",
      "placement(labels() strategy apartFrom()) priority dependsOn()",
      "checks(startTimeoutMs ready(probe(message) intervalMs timeoutMs failures))",
      "restart(attempts windowMs minDelayMs maxDelayMs) stop(signal timeoutMs)",
      "update(order maxParallel healthyMs deadlineMs rollBack) logs(maxBytes files)",
    ].join(" "),
  );
});

test("each kind has a JSON schema", () => {
  for (const kind of Object.keys(recordSchemas)) {
    expect(jsonSchemaOf(kind)).toMatchObject({ type: "object" });
  }
  expect(jsonSchemaOf("log-requests")).toMatchObject({
    required: expect.arrayContaining(["lease"]),
  });
  expect(jsonSchemaOf("nothing")).toBeUndefined();
  expect(jsonSchemaOf("toString")).toBeUndefined();
});
