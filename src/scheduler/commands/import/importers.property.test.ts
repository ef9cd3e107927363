// biome-ignore-all lint/suspicious/noTemplateCurlyInString: the imported formats use this syntax for variables.
// Feeds the importers damaged files and arbitrary values. fast-check prints the seed of a failure.

import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import fc from "fast-check";
import { afterAll, describe, expect, test } from "vitest";
import { byLength } from "../../../../test/support/length.ts";
import { OperationError } from "../../../base/operation-error.ts";
import { EncodingError } from "../../../base/text/decode-text-file.ts";
import { ImportError } from "./draft.ts";
import { type Format, formatOf, importers } from "./formats.ts";
import { joinCommand } from "./shell-words.ts";
import { validateDrafts } from "./validate-drafts.ts";

const folder = mkdtempSync(join(tmpdir(), "portal-importers-"));
afterAll(() => rmSync(folder, { recursive: true }));
const numRuns = byLength({ short: 20, full: 100, long: 5_000 });

const envFile = `# ours\nexport A=1 # one\nB="two\\n\${A}"\nC='3\n4'\n`;
const samples: Record<Format, string> = {
  pm2: `{ apps: [ // ours
  { name: "a", script: 'a.js', args: "-x 'y z'", cwd: "sub", instances: 2, max_memory_restart: "1G",
    env: { A: 1, "b.c": [2] }, min_uptime: "5s", max_restarts: 3, stop_exit_codes: [0] },
  { script: "b.sh", cron_restart: "0 3 * * *", autorestart: false, increment_var: "PORT" } ] }`,
  procfile: "# ours\nweb: ./a -p $PORT\nrelease: ./b && ./c\n",
  supervisord: `[supervisord]\nenvironment=A="1",B=2\n[group:g]\nprograms=a\n[program:a]
command=%(here)s/a "x y" %(process_num)02d ; ours\n  %(ENV_A)s\nnumprocs=2\ndirectory=sub
autorestart=unexpected\nstartsecs=2\nstopsignal=INT\nstdout_logfile_maxbytes=1MB\n`,
  systemd: `[Unit]\nAfter=b.service\n[Service]\nUser=app\nEnvironment="D=a b" E=%N\nEnvironmentFile=-.env
ExecStartPre=-/a \\x41 ; /b\nExecStart=/c $D \\\n \${E}\nWorkingDirectory=~\nRestart=always
RestartSec=1min 5s\nMemoryMax=10%\n`,
  compose: `x-all: &all { restart: "on-failure:3" }\nservices:\n  a:\n    <<: *all\n    image: a:\${A:-1}
    command: serve "x y"\n    ports: ["80:80", { target: 1 }]\n    volumes: [data:/data]\n    env_file: .env
    healthcheck: { test: [CMD, "true"], interval: 5s }\n    depends_on: [b]\n  b: { build: { context: . } }\n`,
};

function read(format: Format, text: string, env = "") {
  // Overwriting a file would make ext4 flush it.
  rmSync(join(folder, ".env"), { force: true });
  writeFileSync(join(folder, ".env"), env);
  const source = { path: join(folder, "a"), text, env: {}, isOnHost: text.includes("on-host") };
  formatOf(source);
  return validateDrafts(importers[format](source).drafts, {});
}

const fragments = [
  ..."\"'\\$%{}[]()#;:=,*&-@~ \t\n\0é",
  "${",
  "%(",
  "__proto__",
  "constructor",
  "null",
  "9".repeat(30),
];

/** Returns `text` with a few ranges deleted, replaced or repeated. */
function damaged(text: string) {
  const edit = fc.tuple(
    fc.nat(text.length),
    fc.oneof(fc.nat(8), fc.nat(text.length)),
    fc.constantFrom("", undefined, ...fragments),
  );
  return fc.array(edit, { maxLength: 4 }).map((edits) =>
    edits.reduce((before, [at, length, insert]) => {
      return (
        before.slice(0, at) +
        (insert ?? before.slice(at, at + length).repeat(2)) +
        before.slice(at + length)
      );
    }, text),
  );
}

describe.each(Object.keys(samples) as Format[])("%s", (format) => {
  test("a damaged file is imported or refused with a reason", () => {
    expect(read(format, samples[format], envFile).refused).toEqual([]);
    const property = fc.property(damaged(samples[format]), damaged(envFile), (text, env) => {
      try {
        const { workers, refused } = read(format, text, env);
        for (const { reason } of refused) expect(reason).not.toBe("");
        // No program can be started with a zero byte in its arguments or variables.
        for (const { spec } of workers) expect(JSON.stringify(spec)).not.toMatch(/(?<!\\)\\u0000/);
      } catch (error) {
        const isRefusal = [ImportError, OperationError, EncodingError].some(
          (it) => error instanceof it,
        );
        if (!isRefusal) throw error;
      }
    });
    fc.assert(property, { numRuns });
  });
});

test("quoted arguments and variables are imported unchanged", () => {
  const text = fc.string({ unit: fc.constantFrom(..."ab\"'\\$%#;=, é"), minLength: 1 });
  const quoted = (value: string) => JSON.stringify(value);
  const property = fc.property(text, (value) => {
    const specOf = (...file: Parameters<typeof read>) => read(...file).workers[0]?.spec;
    const expected = { run: { command: ["/a", value] }, environment: { A: value } };
    const inEnv = `A=${quoted(value).replaceAll("$", "\\$")} # a comment`;
    const inUnit = quoted(value).replaceAll("%", "%%");
    const inCompose = quoted(joinCommand(["/a", value]).replaceAll("$", "$$$$"));
    expect([
      specOf(
        "pm2",
        JSON.stringify({ script: "/a", interpreter: "none", args: [value], env: { A: value } }),
      ),
      specOf("systemd", `[Service]\nEnvironment=A=${inUnit}\nExecStart=/a \${A}`),
      specOf(
        "systemd",
        "[Service]\nEnvironmentFile=.env\nExecStart=/a ${A}",
        inEnv.replace(/ # a comment$/, ""),
      ),
      specOf(
        "compose",
        `# on-host\nservices: { a: { command: ${inCompose}, env_file: .env } }`,
        inEnv,
      ),
    ]).toMatchObject([expected, expected, expected, expected]);
    expect(specOf("procfile", "a: a", inEnv)?.environment.A).toBe(value);
    // In an INI file, these characters start a comment after a space, even within quotes.
    if (/ [;#]/.test(value)) return;
    expect(specOf("supervisord", `[program:a]\ncommand=/a ${inUnit}`)?.run).toEqual(expected.run);
  });
  fc.assert(property, { numRuns: numRuns / 4 });
});
