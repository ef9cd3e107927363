// Fuzzes the server's arguments, environment and config file. Every input must produce either a
// configuration or a `ConfigError` with a message. No other error may be thrown.
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import fc from "fast-check";
import { afterAll, expect, test } from "vitest";
import { ConfigError } from "../../src/store/config/config-error.ts";
import { flagNames } from "../../src/store/config/flags/flag-table.ts";
import { parseServerConfig } from "../../src/store/config/server-config.ts";
import { scaled } from "../support/length.ts";
import { fuzzing, fuzzTimeoutMs } from "./runs.ts";

const folder = mkdtempSync(join(tmpdir(), "portal-fuzz-"));
afterAll(() => rmSync(folder, { recursive: true, force: true }));

const flagName = fc.constantFrom(...flagNames);
/** Mostly near-valid values, which find more bugs than random noise does. */
const value = fc.oneof(
  fc.constantFrom(
    "",
    "0",
    "-1",
    "1",
    "true",
    "false",
    "99999999999999999999",
    "1e9",
    "NaN",
    "0x10",
  ),
  fc.constantFrom(
    "http://",
    "http://127.0.0.1:0",
    "https://[::1]:99999",
    "unix:///a",
    "http://a b:1",
  ),
  fc.constantFrom("1h", "-5m", "1h1h", "9e99h", "2562047h47m16s", "5", "µs", "infinity"),
  fc.constantFrom(
    "a=http://127.0.0.1:1",
    "a=",
    "=b",
    "a=http://b,a=http://c",
    ",,,",
    "jwt",
    "jwt,,=",
  ),
  fc.constantFrom("jwt,pub-key=/none,sign-method=RS256", "simple", "{}", "[1]", "TLS1.3", "\u0000"),
  fc.string({ unit: "binary", maxLength: 40 }),
  fc.array(fc.string({ maxLength: 8 }), { maxLength: 6 }).map((parts) => parts.join(",")),
);
const argument = fc.oneof(
  fc.tuple(flagName, value).map(([name, text]) => [`--${name}=${text}`]),
  fc.tuple(flagName, value).map(([name, text]) => [`-${name}`, text]),
  flagName.map((name) => [`--${name}`]),
  fc.string({ maxLength: 20 }).map((text) => [text]),
);

async function outcome(
  argv: readonly string[],
  environment: Readonly<Record<string, string>> = {},
): Promise<string> {
  try {
    const parsed = await parseServerConfig("etcd", argv, environment);
    return typeof parsed === "string" ? parsed : "config";
  } catch (error) {
    if (!(error instanceof ConfigError)) throw error;
    expect(error.message).not.toBe("");
    return "refused";
  }
}

test("arbitrary arguments are parsed or rejected with a ConfigError", {
  timeout: fuzzTimeoutMs,
}, async () => {
  const seen = new Set<string>();
  await fc.assert(
    fc.asyncProperty(fc.array(argument, { maxLength: 6 }), async (parts) => {
      seen.add(await outcome(parts.flat()));
    }),
    fuzzing(scaled(1_500)),
  );
  expect([...seen]).toEqual(expect.arrayContaining(["config", "refused"]));
});

test("arbitrary environment variables are parsed or rejected with a ConfigError", {
  timeout: fuzzTimeoutMs,
}, async () => {
  const variable = flagName.map((name) => `ETCD_${name.toUpperCase().replaceAll("-", "_")}`);
  await fc.assert(
    fc.asyncProperty(fc.dictionary(variable, value, { maxKeys: 6 }), async (environment) => {
      await outcome([], environment);
    }),
    fuzzing(scaled(800)),
  );
});

test("an arbitrary config file is parsed or rejected with a ConfigError", {
  timeout: fuzzTimeoutMs,
}, async () => {
  const setting = fc.oneof(
    value,
    fc.boolean(),
    fc.integer(),
    fc.double(),
    fc.constant(null),
    fc.array(value, { maxLength: 3 }),
    fc.dictionary(fc.constantFrom("cert-file", "key-file", "client-cert-auth", "x"), value),
  );
  const key = fc.oneof(
    flagName,
    fc.constantFrom(
      "client-transport-security",
      "peer-transport-security",
      "log-outputs",
      "__proto__",
    ),
    fc.string({ maxLength: 10 }),
  );
  const content = fc.oneof(
    fc.dictionary(key, setting, { maxKeys: 6 }).map((settings) => JSON.stringify(settings)),
    fc
      .array(fc.tuple(key, value), { maxLength: 5 })
      .map((lines) => lines.map(([name, text]) => `${name}: ${text}`).join("\n")),
    fc.string({ unit: "binary", maxLength: 200 }),
    // A YAML alias bomb: each line refers to the previous one twice, and would expand to gigabytes.
    fc.integer({ min: 1, max: 40 }).map((lines) =>
      Array.from({ length: lines }, (_, i) => `a${i}: &a${i} [*a${i - 1}, *a${i - 1}]`)
        .join("\n")
        .replace("[*a-1, *a-1]", "[x]"),
    ),
  );
  let count = 0;
  await fc.assert(
    fc.asyncProperty(content, async (text) => {
      const file = join(folder, `${count++ % 8}.yml`);
      writeFileSync(file, text);
      await outcome([`--config-file=${file}`]);
    }),
    fuzzing(scaled(500)),
  );
  expect(({} as Record<string, unknown>)["cert-file"]).toBeUndefined();
});
