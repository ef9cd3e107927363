// Tests of settings as users and their tools write them: YAML 1.1, other encodings, environment
// files and legacy flags.

import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, expect, test } from "vitest";
import { LimitsFile } from "../limits-file.ts";
import { type ParsedConfig, parseServerConfig } from "../server-config.ts";

const folder = mkdtempSync(join(tmpdir(), "portal-settings-"));
afterAll(() => rmSync(folder, { recursive: true }));

function saved(contents: string | Buffer): string {
  writeFileSync(join(folder, "file.yml"), contents);
  return join(folder, "file.yml");
}

const parse = (argv: string[], environment = {}) =>
  parseServerConfig("etcd", argv, environment) as Promise<ParsedConfig>;
const fromFile = (contents: string | Buffer) => parse(["--config-file", saved(contents)]);

test.each<[string, object]>([
  ["pre-vote: no\nenable-pprof: On", { member: { preVote: false }, enablePprof: true }],
  [
    "max-request-bytes: 2_097_152\nmax-wals: 010",
    { kv: { maxRequestBytes: 2 << 20 }, member: { maxWals: 8 } },
  ],
  ["quota-backend-bytes: 8.589934592e+09", { member: { quotaBytes: 2 ** 33 } }],
  ["grpc-keepalive-timeout: 3_000_000_000", { keepaliveTimeoutMs: 3000 }],
  ["name: no\ndata-dir: 2024-01-02", { member: { name: "no" }, dataDir: "2024-01-02" }],
  ["%YAML 1.1\n---\nname: 007", { member: { name: "007" } }],
  ["Data-Dir: >\n  /x\nLOG-LEVEL: WARN", { dataDir: "/x", log: { level: "warn" } }],
  ["initial-cluster-state: ''\nwal-dir: ~", { member: { clusterState: "new", walDir: undefined } }],
  ["cors: http://a, http://b", { http: { corsOrigins: ["http://a", "http://b"] } }],
  ["client-transport-security:\n\u00a0\u00a0auto-tls:\u00a0yes", { tls: { autoTls: true } }],
  ['{\n\t"name": "json",\n\t"pre-vote": false\n}', { member: { name: "json", preVote: false } }],
  [
    "cors: 'http://a,\nhttp://b'\nname: n",
    { http: { corsOrigins: ["http://a", "http://b"] }, member: { name: "n" } },
  ],
  [
    "cors: [\nhttp://a,\nhttp://b\n]\nname: n",
    { http: { corsOrigins: ["http://a", "http://b"] }, member: { name: "n" } },
  ],
  ["# nothing yet\n", { member: { name: "default" } }],
  [
    "client-transport-security: &tls {cert-file: a, key-file: b}\npeer-transport-security:\n  <<: *tls\n  key-file: c",
    { peerTls: { certFile: "a", keyFile: "c" } },
  ],
])("reads the configuration file %j", async (text, expected) => {
  expect((await fromFile(text)).config).toMatchObject(expected);
});

test("uses the last duplicate key and the first document, with warnings", async () => {
  const { config, warnings } = await fromFile("---\nname: a\nname: b\n---\nname: c\n---\n");
  expect(config.member.name).toBe("b");
  expect(warnings.join("\n")).toMatch(/name appears more than once.*\n.* has 2 documents/);
  expect((await fromFile("")).warnings[0]).toContain("is empty");
});

test("prefers an explicit key to a later merge key, with a warning", async () => {
  const { config, warnings } = await fromFile("name: own\n<<: {name: merged}");
  expect([config.member.name, warnings[0]]).toEqual(["own", expect.stringContaining("merge key")]);
});

test("reports the line of an unclosed quote or bracket", async () => {
  await expect(fromFile('name: "a\ndata-dir: "b"\n')).rejects.toThrow("at line 1");
  await expect(fromFile("cors: [a\nname: b\n")).rejects.toThrow("at line 2");
});

test("reads the same path from every supported encoding, and rejects the others", async () => {
  const text = "# für alle\r\ndata-dir: données\r\n";
  expect((await fromFile(Buffer.from(`\uFEFF${text}`, "utf16le"))).config.dataDir).toBe("données");
  await expect(fromFile(Buffer.from(text, "latin1"))).rejects.toThrow("line 2 is not UTF-8");
  expect((await fromFile(Buffer.from("# für\nname: a", "latin1"))).config.member.name).toBe("a");
  await expect(fromFile("data-dir: {{ folder }}")).rejects.toThrow("not a section");
});

test("strips whitespace and quotes from a variable unless that exact directory exists", async () => {
  const dataDir = async (value: string) =>
    (await parse([], { "\uFEFFETCD_DATA_DIR": value, ETCD_WAL_DIR: "\r" })).config.dataDir;
  const path = join(folder, "data");
  for (const value of [`${path}\r`, `${path} `, `"${path}"\r`])
    expect(await dataDir(value)).toBe(path);
  await expect(dataDir("donn\uFFFDes")).rejects.toThrow("ETCD_DATA_DIR is not UTF-8");
  mkdirSync(`${path}\r`);
  expect(await dataDir(`${path}\r`)).toBe(`${path}\r`);
});

test("keeps every rule of a limits file and rejects duplicate keys", async () => {
  const text =
    "\uFEFFQuotas:\r\n- &a {prefix: é, keys: 1_000}\r\n- {<<: *a, prefix: no}\r\n---\r\nquotas: [{keys: 5}]";
  expect((await LimitsFile.load(saved(Buffer.from(text, "utf16le")))).rules.quotas).toEqual([
    { prefix: "\xc3\xa9", keys: 1000 },
    { prefix: "no", keys: 1000 },
    { prefix: "", keys: 5 },
  ]);
  await expect(LimitsFile.load(saved("rates: []\nrates: []"))).rejects.toThrow(
    "duplicate key rates",
  );
});

test("translates legacy flags from every source and names their successors", async () => {
  const [check, interval] = [
    "experimental-initial-corrupt-check",
    "experimental-watch-progress-notify-interval",
  ];
  for (const { config, warnings } of [
    await parse([`--${check}`, `--${interval}`, "5s", "--enable-v2=false", "--proxy=off"]),
    await fromFile(`${check}: yes\n${interval}: 5000000000`),
    await parse(["--feature-gates=AllBeta=true"], {
      ETCD_EXPERIMENTAL_INITIAL_CORRUPT_CHECK: "true",
      ETCD_EXPERIMENTAL_WATCH_PROGRESS_NOTIFY_INTERVAL: "5s",
    }),
  ]) {
    expect(config.featureGates.enabled.has("InitialCorruptCheck")).toBe(true);
    expect(config.watch.progressIntervalMs).toBe(5000);
    expect(warnings[0]).toContain("use --feature-gates=InitialCorruptCheck=true");
  }
  const both = await parse(["--feature-gates=InitialCorruptCheck=false", `--${check}`]);
  expect(both.config.featureGates.enabled.has("InitialCorruptCheck")).toBe(false);
  await expect(parse(["--discovery-fallback=proxy"])).rejects.toHaveProperty(
    "hint",
    expect.stringContaining("grpc-proxy"),
  );
  await expect(parse(["--ca-file=a"])).rejects.toHaveProperty(
    "hint",
    expect.stringContaining("--trusted-ca-file"),
  );
});
