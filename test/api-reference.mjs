// Builds the API reference and checks its pages. `npm run test:release` runs this file.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { root } from "../tools/support.mjs";
import { createChecks } from "./support/checks.mjs";

await import("../tools/docs/api.mjs");
const checks = createChecks("API reference", { verbose: true });
const read = (page) => readFileSync(join(root, "dist/api", `${page}.html`), "utf8");

await checks.check("a class lists its methods with their signatures", async () => {
  const text = read("classes/portal-kv.Client").replace(/<[^>]*>|\s/g, "");
  assert.match(text, /put\(key:\w+,value:\w+,options\?:/);
});
for (const name of ["grpc.loadProto", "micro.fromKeys"]) {
  await checks.check(`only one overload of ${name} is deprecated`, async () => {
    const [head, ...overloads] = read(`functions/portal-kv_${name}`).split('class="tsd-signature ');
    assert.doesNotMatch(head, /deprecated/i);
    assert.ok(overloads.length > 1);
    assert.equal(overloads.filter((text) => text.includes("tsd-tag-deprecated")).length, 1);
  });
}
checks.finish();
