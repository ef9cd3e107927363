// The package is not published, so a command that fetches its name from a registry would fail or
// install a stranger's code.
import { readdirSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { expect, test } from "vitest";

const root = dirname(import.meta.dirname);
const command = /\b(?:p?npx|bunx|(?:p?npm|yarn|bun|deno)(?: \S+)*? (?:i|install|add|exec|x|dlx))/;
const argument = /(?: +[^\s`#;&|]+)*?[ =]["']?portal-kv(?![\w/-])/;
const specifier =
  /(?:npm:|esm\.sh\/|unpkg\.com\/|\/npm\/)portal-kv|"portal-kv": "(?:[\d^~*>]|latest)/;
const fetching = new RegExp(`${command.source}${argument.source}|${specifier.source}`);

test.each([
  ["npm install portal-kv", true],
  ["npm i -g zod portal-kv@latest", true],
  ["yarn global add portal-kv", true],
  ["npx portal-kv server", true],
  ["npx --package=portal-kv portal", true],
  ['import "npm:portal-kv"', true],
  ['"portal-kv": "^0.3.0"', true],
  ["npm install ./portal-kv-0.3.0.tgz", false],
  ["Run `npm install zod` beside portal-kv", false],
])("recognizes whether %s fetches the package", (line, isFetching) => {
  expect(fetching.test(line)).toBe(isFetching);
});

test("no document, message, example or deployment fetches the package from a registry", () => {
  const mentions = filesIn(".").flatMap((path) => {
    const text = readFileSync(join(root, path), "latin1");
    if (!text.includes("portal-kv")) return [];
    const lines = text.replace(/\\\r?\n/g, " ").split("\n");
    return lines.filter((line) => line.includes("portal-kv")).map((line) => ({ path, line }));
  });
  expect(mentions.length).toBeGreaterThan(50);
  expect(mentions.filter(({ line }) => fetching.test(line))).toEqual([]);
});

function filesIn(folder: string): string[] {
  const wanted =
    folder === "."
      ? /^(\.github|bin|deploy|docs|examples|src|tools|.*\.md)$/
      : /^(?!(node_modules|target|portal-data)$)/;
  return readdirSync(join(root, folder), { withFileTypes: true })
    .filter(({ name }) => wanted.test(name))
    .flatMap((entry) => {
      const path = join(folder, entry.name);
      if (entry.isDirectory()) return filesIn(path);
      return entry.isFile() ? [path] : [];
    });
}
