// Builds the API reference and checks its pages.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { beforeAll, test } from "vitest";
import { root, run } from "../../tools/support.mjs";

beforeAll(async () => {
  const { status, output } = await run(process.execPath, ["tools/docs/api.mjs"], { capture: true });
  assert.equal(status, 0, output);
});

const read = (page) => readFileSync(join(root, "dist/api", `${page}.html`), "utf8");

test("a class lists its methods with their signatures", () => {
  const text = read("classes/portal-kv.Client").replace(/<[^>]*>|\s/g, "");
  assert.match(text, /put\(key:\w+,value:\w+,options\?:/);
});

test.for(["grpc.loadProto", "micro.fromKeys"])("only one overload of %s is deprecated", (name) => {
  const [head, ...overloads] = read(`functions/portal-kv_${name}`).split('class="tsd-signature ');
  assert.doesNotMatch(head, /deprecated/i);
  assert.ok(overloads.length > 1);
  assert.equal(overloads.filter((text) => text.includes("tsd-tag-deprecated")).length, 1);
});
