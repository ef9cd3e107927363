// Checks that the hand-written reference lists the product's environment variables and Helm values.
import { readdirSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { expect, test } from "vitest";
import { parse } from "yaml";
import { resolveGlobalOptions } from "../src/cli/context/global-options.ts";

const root = dirname(import.meta.dirname);
const variable = /\bPORTAL_[A-Z]\w*/g;
const commentLine = /^[ \t]*(\/\/|\/?\*|# ).*/gm;

test("the reference lists exactly the PORTAL_* variables that the product reads or sets", () => {
  const code = ["bin", "deploy", "src"].flatMap(sourcesIn).join("\n").replace(commentLine, "");
  // These names are computed from the prefix of a second cluster's flags.
  const passwords = Array.from(
    code.matchAll(/secondClusterRun\([^")]*"(\w+)"/g),
    ([, prefix = ""]) => `PORTAL_${prefix.toUpperCase()}_PASSWORD`,
  );
  const used = [code, ...passwords, ...globalOptionVariables()].join("\n").match(variable);
  expect(new Set(read("docs/reference/environment.md").match(variable))).toEqual(new Set(used));
});

test("the reference has a row for every value of the Helm chart", () => {
  const firstCells = String(read("docs/reference/helm.md").match(/^\|[^|]*/gm));
  const missingIn = (values: object, prefix: string): string[] =>
    Object.entries(values).flatMap(([name, value]) => {
      if (firstCells.includes(`\`${prefix}${name}\``)) return [];
      const isGroup = value instanceof Object && Object.keys(value).length > 0;
      return isGroup ? missingIn(value, `${prefix}${name}.`) : [prefix + name];
    });
  expect(missingIn(parse(read("deploy/helm/portal/values.yaml")), "")).toEqual([]);
});

/** Records the variables that the command line looks up, whose names it derives from its flags. */
function globalOptionVariables(): string[] {
  const names: string[] = [];
  const environment = new Proxy({}, { get: (_, name) => void names.push(String(name)) });
  for (const flags of [{}, { discoverySrv: "example.com" }])
    resolveGlobalOptions([flags], environment);
  return names;
}

function sourcesIn(folder: string): string[] {
  return readdirSync(join(root, folder), { withFileTypes: true }).flatMap((entry) => {
    if (/^testing$|\.test\.|\.md$/.test(entry.name)) return [];
    const path = join(folder, entry.name);
    return entry.isDirectory() ? sourcesIn(path) : [read(path)];
  });
}

function read(path: string): string {
  return readFileSync(join(root, path), "utf8");
}
