// Sends arbitrary JSON to the gateway routes of a running member. Every response must be JSON with
// a status that etcd's gateway also uses. No request may cause an internal error or stop the
// member.
import fc from "fast-check";
import { afterAll, beforeAll, expect, test } from "vitest";
import { createLogger } from "../../src/base/log/logger.ts";
import { patienceMs } from "../../src/base/testing/patience.ts";
import { Portal } from "../../src/index.ts";
import { routes } from "../../src/store/api/gateway/routes.ts";
import { fuzzing, fuzzTimeoutMs } from "./runs.ts";

const lines: string[] = [];
let portal: Portal;
beforeAll(async () => {
  const write = (line: string) => void lines.push(line);
  const log = createLogger({ level: "warn", format: "json", write, now: () => 0 });
  portal = await Portal.start({ memory: true, log, flags: { "bcrypt-cost": "4" } });
});
afterAll(() => portal.close());

/**
 * Excludes the routes that change the membership or the leader, and those that block indefinitely.
 */
const isExcluded = (path: string) =>
  /member\/(add|remove|update)|transfer-leadership|watch|observe|campaign|\/lock\/lock/.test(path);
const paths = [...routes.keys()].filter((path) => !isExcluded(path));

const fields = [
  "key",
  "range_end",
  "rangeEnd",
  "value",
  "lease",
  "limit",
  "revision",
  "sort_order",
  "success",
  "failure",
  "compare",
  "request_put",
  "request_range",
  "requestTxn",
  "request_delete_range",

  "target",
  "result",
  "version",
  "mod_revision",
  "prev_kv",
  "ID",
  "TTL",
  "keys",
  "name",
  "password",
  "perm",
  "permType",
  "role",
  "user",
  "options",
  "no_password",
  "action",
  "alarm",
  "memberID",

  "physical",
  "hashed_password",
  "hashedPassword",
  "create_request",
  "x",
  "__proto__",
  "constructor",
];
const text = fc.oneof(
  fc.constantFrom("YQ==", "Yg", "!!!", "====", "-1", "9223372036854775807", "18446744073709551615"),
  fc.constantFrom(
    "NaN",
    "Infinity",
    "1e3",
    "0x1",
    "",
    "NONE",
    "ASCEND",
    "PUT",
    "GREATER",
    "NOSPACE",
  ),
  fc.string({ unit: "binary", maxLength: 12 }),
);
const leaf = fc.oneof(
  text,
  fc.integer(),
  fc.double(),
  fc.boolean(),
  fc.constantFrom(null, 0, 1, 2, -0, 1e21, 2 ** 60),
);
const { tree } = fc.letrec((tie) => ({
  tree: fc.oneof({ depthSize: "small", withCrossShrink: true }, leaf, tie("list"), tie("object")),
  list: fc.array(tie("tree"), { maxLength: 3 }),
  object: fc
    .array(fc.tuple(fc.constantFrom(...fields), tie("tree")), { maxLength: 5 })
    .map((pairs) => {
      const entries = pairs.map(
        ([name, value]) => `${JSON.stringify(name)}:${JSON.stringify(value)}`,
      );
      return new RawJson(`{${entries.join(",")}}`);
    }),
}));

/**
 * An object that is already serialized, so that it can contain duplicate keys and keys such as
 * `__proto__`.
 */
class RawJson {
  readonly #text: string;

  constructor(text: string) {
    this.#text = text;
  }

  toJSON() {
    return { [mark]: this.#text };
  }
}

const mark = "\u0001written";
const pattern = new RegExp(
  `\\{"${mark.replace("\u0001", "\\\\u0001")}":("(?:[^"\\\\]|\\\\.)*")\\}`,
);

/** Serializes a tree as JSON and inlines the objects that are already serialized. */
function render(value: unknown): string {
  let json = JSON.stringify(value) ?? "null";
  for (let match = pattern.exec(json); match; match = pattern.exec(json)) {
    const written = JSON.parse(match[1] as string) as string;
    json = json.slice(0, match.index) + written + json.slice(match.index + match[0].length);
  }
  return json;
}

/** A request body that is intact, truncated or has one byte changed. */
const body = fc
  .tuple(
    tree.map(render),
    fc.nat(),
    fc.constantFrom("whole", "whole", "cut", "changed"),
    fc.nat(255),
  )
  .map(([json, at, how, byte]) => {
    const bytes = Buffer.from(json);
    if (how === "cut") return bytes.subarray(0, at % (bytes.length + 1));
    if (how === "changed" && bytes.length > 0) bytes[at % bytes.length] = byte;
    return bytes;
  });

const statuses = [200, 400, 401, 403, 404, 408, 409, 412, 413, 429, 499, 500, 501, 503, 504];

test("answers any body on any route with JSON and without an internal error", {
  timeout: fuzzTimeoutMs,
}, async () => {
  const [endpoint] = portal.endpoints;
  let answered = 0;
  await fc.assert(
    fc.asyncProperty(fc.constantFrom(...paths), body, async (path, bytes) => {
      const signal = AbortSignal.timeout(patienceMs);
      const response = await fetch(`${endpoint}${path}`, {
        method: "POST",
        body: new Uint8Array(bytes),
        signal,
      });
      expect(statuses).toContain(response.status);
      const reply = await response.text();
      for (const line of reply.split("\n")) if (line !== "") JSON.parse(line);
      expect(reply).not.toContain("internal error");
      if (response.status === 200) answered++;
    }),
    fuzzing(700),
  );
  expect(answered).toBeGreaterThan(0);
  expect(lines.filter((line) => /"level":"(error|fatal|panic)"/.test(line))).toEqual([]);
  expect(({} as Record<string, unknown>).x).toBeUndefined();
  await portal.client.get("still here");
});
