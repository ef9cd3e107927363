import { mkdirSync, mkdtempSync, realpathSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { afterAll, expect, test } from "vitest";
import { runCommandLine } from "../cli.ts";
import { testIo } from "../testing/test-io.ts";
import { spellCommands, spellQuotedCommands, toolName } from "./tool-name.ts";

const top = realpathSync(mkdtempSync(join(tmpdir(), "portal-name-")));
afterAll(() => rmSync(top, { recursive: true }));

function at(name: string): string {
  mkdirSync(dirname(join(top, name)), { recursive: true });
  return join(top, name);
}

const path = at("my clone/bin/portal");
const whole = `'${path}'`;
writeFileSync(path, "");
writeFileSync(at("stranger/portal"), "another program");
writeFileSync(at("pnpm/portal"), 'exec node "$basedir/../portal-kv/bin/portal"');
symlinkSync(path, at("global/portal"));
writeFileSync(`${path}.cjs`, "");
symlinkSync(`${path}.cjs`, at("app/node_modules/.bin/portal"));
const npx = { PATH: at("app/node_modules/.bin"), npm_command: "exec" };

test.each([
  ["in a clone", "my clone", {}, "bin/portal"],
  ["beside the file", "my clone/bin", {}, "./portal"],
  ["elsewhere", "global", {}, whole],
  ["in a folder that is gone", "gone", {}, whole],
  ["on the path", "my clone", { PATH: at("global") }, "portal"],
  ["on the path by a script", "my clone", { PATH: at("pnpm") }, "portal"],
  ["behind a stranger", "my clone", { PATH: `${at("stranger")}:${at("global")}` }, "bin/portal"],
  ["by npx", "app", npx, "npx portal"],
  ["by npx without a project", "global", npx, whole],
  ["by a project's script", "app", { PATH: npx.PATH }, "node_modules/.bin/portal"],
  ["by a script that left the folder", "app", { INIT_CWD: at("global") }, whole],
  ["as it is told", "app", { PORTAL_TOOL: "kv" }, "kv"],
])("finds the command name when run %s", (_, folder, environment, name) => {
  expect(toolName({ path, environment, folder: at(folder) })).toBe(name);
});

test('replaces "portal" only where it starts a command', () => {
  expect(spellCommands("e.g. portal get portal x; `portal\nput`; ./portal-data", "$&")).toBe(
    "e.g. $& get portal x; `$&\nput`; ./portal-data",
  );
  expect(spellQuotedCommands("portal has failed: portal down; `portal agent`", "P")).toBe(
    "portal has failed: portal down; `P agent`",
  );
});

test.each(["--help", "txn --help", "completion --help", "put a b c", "lease revoke", "nonsense"])(
  "the output of `%s` uses the actual command name",
  async (line) => {
    const { io, out, err } = testIo();
    await runCommandLine(line.split(" "), { ...io, tool: () => "npx portal" });
    expect(out() + err()).toContain("npx portal ");
    expect(out() + err()).not.toMatch(/(?<!npx |Usage: )portal [a-z<-]/);
  },
);
