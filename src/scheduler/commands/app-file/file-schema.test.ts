// Checks that portal.schema.json agrees with the validator from which it is generated.

import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { parse } from "yaml";
import { UsageError } from "../../../base/operation-error.ts";
import { parseAppFile } from "./app-file.ts";
import { fileSchema } from "./file-schema.ts";
import { publishedSchema, schemaErrors } from "./testing/schema-errors.ts";

const root = join(import.meta.dirname, "../../../..");
const web = "processes: { web: serve }";
const main = (keys: string) => `processes: { web: { run: serve, ${keys} } }`;
const probe = (keys: string) => main(`checks: { live: { probe: { ${keys} } } }`);

/** These valid files use every key. Each is small, because its variations are parsed too. */
const samples = [
  `keep: [data]\ndiscard: [tmp]\nexclude: [test]\nsecrets: [KEY]\nenvironment: { A: b }\n${web}`,
  `keep: [{ file: a }, { directory: b }]\n${web}`,
  `keep: [data]\nbuild: a\nrelease: b\nbackup: c\ndump: d\n${web}`,
  "domains: [a.test]\nredirects: [b.test]\nstatic: { /: dist }\nfallback: /index.html",
  `compress: false\ntrustedProxies: ["::1"]\nresponseTimeoutMs: 1000\nstreamRequests: true\n${main("expose: { port: 80 }")}`,
  "processes: { a: { run: { command: [node, a.js], cluster: { processes: 2, numberAs: N } } } }",
  "processes: { a: { run: { module: a.js, arguments: [b], threadCount: 2 }, threadCount: 2 } }",
  "processes: { web: [serve], a: { run: { shell: b }, kind: job, count: 2, timeLimitMs: 5 } }",
  "processes: { a: { run: [b], schedule: { cron: '@daily', timeZone: UTC, overlap: allow, makeUpMs: 0 } } }",
  main("directory: a, dataOf: b, user: c, isolated: true, buildTimeoutMs: 1, releaseTimeoutMs: 1"),
  main("environment: { A: b }, configuration: { B: c }, assets: [a], dependsOn: [b]"),
  main("check: /up, stdin: open, ipc: true, priority: 1, whenCutOff: stop"),
  main("ports: [a], expose: { port: 80, host: '::', to: a }"),
  "processes: { web: a, b: { run: c, site: { domains: [a.test], sticky: false } } }",
  main("publish: { to: [grpc], name: a, port: http, metadata: { a: b, environment: c } }"),
  main("resources: { cpu: 1, memoryBytes: 1, cpuMax: 1, memoryBytesMax: 2000000 }"),
  main("placement: { labels: { a: b }, strategy: pack, apartFrom: [a] }"),
  main("checks: { start: { probe: { message: ready } }, startTimeoutMs: 1 }"),
  main("checks: { ready: { probe: { tcp: 'a:1' }, intervalMs: 100, timeoutMs: 10, failures: 1 } }"),
  probe("http: /, headers: { Host: a }, status: 200"),
  probe("grpc: 'a:1', service: b"),
  probe("command: [a]"),
  main("restart: { policy: never, attempts: 1, windowMs: 1, minDelayMs: 1, maxDelayMs: 1 }"),
  main("stop: { signal: SIGINT, timeoutMs: 1, wholeGroup: true, drainMs: 1, message: a }"),
  main("update: { order: stop-first, maxParallel: 1, healthyMs: 1, deadlineMs: 1 }"),
  main("update: { rollBack: true, rollBackWindowMs: 1 }"),
  main("logs: { maxBytes: 4096, files: 1, stderrApart: true, localOnly: true }"),
];

const spellings = [
  `x-defaults: { count: 2 }\n${main("x-note: [1]")}`,
  `app: 2048\n${web}`,
  "app: shop\ndomains: a.test\nredirects: b.test\ntrustedProxies: 10.0.0.0/8\nstatic: dist",
  "domains: a.test\nstatic: dist\nprocesses:\n  web:",
  "domains: a.test\nstatic: dist\nprocesses: {}",
  `environment: { A: 1.10, B: True, C: 0x1F, D: 123456789012345678901234567890 }\n${web}`,
  "processes: { a: { run: true, schedule: '@daily' }, b: [sleep, 5] }",
  "environment: &all { A: b }\nprocesses: { a: &a { run: a }, b: { <<: *a, environment: { <<: *all } } }",
];

test.each(spellings)("both accept %j", (text) => {
  expect([portalErrors(text), schemaErrors(text)]).toEqual(["", ""]);
});

test.each([
  "app: shop",
  "- name: web",
  "name: web\nrun: { shell: serve }",
  `xdefaults: { count: 2 }\n${web}`,
  `keep: [{ folder: a }]\n${web}`,
  `keep: [{ file: a, directory: b }]\n${web}`,
  main("keepTypes: { files: [a] }"),
  `env: { A: b }\n${web}`,
  `environment: { A-B: c }\n${web}`,
  `domains: https://a.test\n${web}`,
  main("keep: [data]"),
  main("stop: { timeoutMs: 10s }"),
  main("resources: { memoryBytes: 64MiB }"),
  probe("http: /, tcp: 'a:1'"),
])("both refuse %j", (text) => {
  expect([portalErrors(text), schemaErrors(text)]).not.toContain("");
});

test("the samples use every key of the schema", () => {
  const used = new Set([...samples, ...spellings].join().match(/\w+(?=:)/g));
  const keysOf = (schema: unknown): string[] =>
    Object.entries(typeof schema === "object" ? (schema ?? {}) : {}).flatMap(([key, inner]) => [
      ...(key === "properties" ? Object.keys(inner as object) : []),
      ...keysOf(inner),
    ]);
  expect(keysOf(publishedSchema)).toContain("numberAs");
  expect(keysOf(publishedSchema).filter((key) => !used.has(key))).toEqual([]);
});

/** The schema must find these mistakes. Others involve several keys, or the meaning of a string. */
const wrongShape =
  /unknown setting|must be (a (string|number|whole|list)|an object|true or|at (least|most))/;

test.each(samples)("both judge the variations of %j alike", (sample) => {
  expect([portalErrors(sample), schemaErrors(sample)]).toEqual(["", ""]);
  const disagreements = variationsOf(parse(sample)).flatMap((file) => {
    const text = JSON.stringify(file);
    const [portal, schema] = [portalErrors(text), schemaErrors(file)];
    const agrees = schema ? portal !== "" : !wrongShape.test(portal);
    return agrees ? [] : `${text}: ${portal}${schema}`;
  });
  expect(disagreements).toEqual([]);
});

test("both accept the files in the manual, the examples and the deployment tests", () => {
  const isWhole = /^(app|processes):/m;
  const paths = ["docs", "examples", "test/deploy"].flatMap((folder) =>
    readdirSync(join(root, folder), { recursive: true, encoding: "utf8" })
      .filter(
        (name) =>
          /(\.md|portal\.yaml|released-app\.mjs)$/.test(name) && !name.includes("node_modules"),
      )
      .map((name) => join(folder, name)),
  );
  const files = [...paths, "README.md"].flatMap((path) => {
    const text = readFileSync(join(root, path), "utf8");
    if (path.endsWith(".yaml")) return [text];
    const blocks = text.match(/(?<=```yaml.*\n|"portal\.yaml": `)[^`]+/g) ?? [];
    // Only the guides about apps show fragments. Elsewhere, `backup` is a value of the Helm chart.
    if (!path.startsWith(join("docs", "apps")))
      return blocks.filter((block) => isWhole.test(block));
    return blocks.filter((block) => (/^\w+/m.exec(block)?.[0] ?? "") in fileSchema.shape);
  });
  expect(files.length).toBeGreaterThan(7);
  for (const file of files) {
    const text = isWhole.test(file) ? file : file + web;
    expect([portalErrors(text), schemaErrors(text)], text).toEqual(["", ""]);
  }
});

function portalErrors(text: string): string {
  try {
    parseAppFile(text, "portal.yaml", "shop");
    return "";
  } catch (error) {
    if (error instanceof UsageError) return error.message;
    throw error;
  }
}

/** Returns copies in which one value at any depth is replaced or removed, or one key is added. */
function variationsOf(data: unknown): object[] {
  if (typeof data !== "object" || data === null) return [];
  const others = (value: unknown) => [
    undefined,
    null,
    true,
    -1,
    1.5,
    1e12,
    "a",
    [],
    {},
    ...variationsOf(value),
  ];
  if (Array.isArray(data)) return others(data[0]).map((item) => data.with(0, item ?? null));
  return Object.entries({ ...data, other: 0 }).flatMap(([key, value]) => {
    const { [key]: _, ...rest } = data as Record<string, unknown>;
    const values = key === "other" ? [null, "a"] : others(value);
    return values.map((other) => (other === undefined ? rest : { ...data, [key]: other }));
  });
}
