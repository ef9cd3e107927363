// Checks that Portal accepts etcd's configuration. Every flag in the real etcd's help must have the
// same default in Portal, and be accepted on the command line and in the environment. Every key of
// etcd's configuration file must be accepted too.
import { spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { createChecks } from "../support/checks.mjs";
import { binary } from "./binaries.mjs";
import { goModuleFolder } from "./go.mjs";

const built = (name) => import(`../../dist/src/store/config/${name}.js`);
const { flags } = await built("flags/flag-table");
const { environmentName } = await built("sources/arguments");
const { parseServerConfig, buildServerConfig } = await built("server-config");
const { parseConfigFile } = await built("sources/config-file");
const { formatDuration, parseDuration } = await import("../../dist/src/base/text/durations.js");

const checks = createChecks("flags");

/**
 * Flags whose default in etcd's help differs from Portal's default text but means the same. Each
 * pair is [etcd's help, Portal].
 */
const equivalentDefaults = {
  "data-dir": ["${name}.etcd", ""],
  "initial-cluster": ["default=http://localhost:2380", ""],
  "max-concurrent-streams": ["math.MaxUint32", "4294967295"],
  // A value of 0 selects the built-in default of the flags below.
  "watch-progress-notify-interval": ["10m", "0s"],
  "compaction-batch-limit": ["1000", "0"],
  "backend-batch-interval": ["", "0s"],
  "compaction-sleep-interval": [undefined, "0s"],
  "downgrade-check-time": [undefined, "5s"],
};

/** Flags that are valid only together with another flag, and the value to use for that one. */
const companionFlags = {
  "listen-client-urls": { "advertise-client-urls": "http://localhost:2379" },
};

const helpText = spawnSync(binary("etcd"), ["--help"], { encoding: "utf8" });
const etcdFlags = [
  ...(helpText.stdout + helpText.stderr).matchAll(/^ {2}--([a-z0-9-]+)(?: '?(.*?)'?)?$/gm),
].map(([, name, text]) => ({ name, text }));

await checks.check("the real etcd's help lists its flags", () => {
  if (etcdFlags.length < 100) throw new Error(`only ${etcdFlags.length} flags found`);
});

for (const { name, text } of etcdFlags) {
  await checks.check(`--${name}`, async () => {
    const flag = flags[name];
    if (flag === undefined) throw new Error("Portal does not define this flag");
    const expected = equivalentDefaults[name] ?? [text, undefined];
    const ours = expected[1] ?? flag.defaultText;
    if (ours !== flag.defaultText)
      throw new Error(`Portal's default is ${flag.defaultText}, expected ${ours}`);
    const hasSameDefault = expected[1] !== undefined || same(flag, text, ours);
    if (!hasSameDefault) throw new Error(`the default is ${text} in etcd but ${ours} in Portal`);
    await checkAccepted(name, flag);
  });
}

/** Compares two defaults. etcd's help omits some, mostly those that are false or 0. */
function same({ kind }, theirs, ours) {
  if (theirs === undefined) return ["", "0", "false", "0s", "true", "5000"].includes(ours);
  if (kind === "duration") return formatDuration(parseDuration(theirs)) === ours;
  return theirs === ours;
}

/** Checks that the flag is recognized on the command line and in the environment. */
async function checkAccepted(name, { defaultText }) {
  const texts = Object.entries({ [name]: defaultText, ...companionFlags[name] });
  const argv = texts.map(([key, text]) => `--${key}=${text}`);
  const variables = texts.map(([key, text]) => [environmentName(key), text]);
  const warnings = [
    ...(await parseServerConfig("etcd", argv, {})).warnings,
    ...(await parseServerConfig("etcd", [], Object.fromEntries(variables))).warnings,
  ];
  const unknown = warnings.filter((warning) => /unrecognized|unknown|did you mean/.test(warning));
  if (unknown.length > 0) throw new Error(unknown.join("\n"));
}

const server = goModuleFolder("go.etcd.io/etcd/server/v3", "etcd");
const source = readFileSync(join(server, "embed/config.go"), "utf8");

/** Returns the JSON keys of a struct in etcd's embed/config.go. */
function keysOf(struct) {
  const start = source.indexOf(`type ${struct} struct {`);
  const body = source.slice(start, source.indexOf("\n}\n", start));
  return [...body.matchAll(/json:"([a-z0-9-]+)(?:,omitempty)?"/g)]
    .map(([, key]) => key)
    .filter((key) => key !== "-");
}

/** Keys that only a Go program that embeds etcd can set. */
const notForFiles = new Set(["grpc-additional-server-options"]);
const fileKeys = [...new Set([...keysOf("Config"), ...keysOf("configJSON")])];

await checks.check("etcd's source lists the keys of its configuration file", () => {
  if (fileKeys.length < 75) throw new Error(`only ${fileKeys.length} keys found`);
});

const sections = {
  "client-transport-security": keysOf("securityConfig").filter(
    (key) => key !== "skip-client-san-verification",
  ),
  "peer-transport-security": keysOf("securityConfig"),
  "socket-options": ["reuse-port", "reuse-address"],
  "discovery-config": ["token", "client"],
};

for (const key of fileKeys.filter((name) => !notForFiles.has(name))) {
  await checks.check(`accepts ${key} in a configuration file`, () => {
    const inner = sections[key];
    const value = inner
      ? Object.fromEntries(inner.map((name) => [name, name === "client" ? {} : sampleFor(name)]))
      : typed(key);
    const { texts, warnings } = parseConfigFile({ [key]: value }, "etcd.yml");
    if (warnings.length > 0) throw new Error(warnings.join("\n"));
    if (!inner) buildServerConfig("etcd", texts, { fromFile: true });
  });
}

function sampleFor(name) {
  if (/^(client-cert-auth|auto-tls|skip-.*|reuse-.*)$/.test(name)) return false;
  return name.startsWith("allowed-") ? ["a"] : "x";
}

/** Returns a flag's default as a YAML value. Durations are in nanoseconds. */
function typed(key) {
  const { kind, defaultText } = flags[key] ?? {};
  if (kind === "boolean") return defaultText === "true";
  if (kind === "number") return Number(defaultText);
  if (kind === "duration") return parseDuration(defaultText) * 1e6;
  if (kind === "list") return defaultText === "" ? [] : defaultText.split(",");
  return defaultText;
}

checks.finish();
