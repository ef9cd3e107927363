// Checks that the documentation matches the code: the import table and the folders in
// ARCHITECTURE.md, the simulator's planted bugs, and every source file that a page mentions.
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { expect, test } from "vitest";
import { plantedClusterBugs } from "../sim/planted/cluster-bugs.ts";
import { plantedRaftBugs } from "../sim/planted/raft-bugs.ts";
import { plantedDoubtBugs, plantedRepairBugs } from "../sim/planted/repair-bugs.ts";

const root = fileURLToPath(new URL("..", import.meta.url));
const read = (path: string) => readFileSync(join(root, path), "utf8");
const pages = ["README.md", "ARCHITECTURE.md", "STYLE.md", "SECURITY.md", "CONTRIBUTING.md"].concat(
  readdirSync(join(root, "docs"), { recursive: true, encoding: "utf8" })
    .filter((name) => name.endsWith(".md"))
    .map((name) => `docs/${name}`),
);

/** Maps each folder to the folders that it may import, or to "*" for all. */
type ImportTable = Record<string, "*" | string[]>;

const layersFile = "../tools/tidy/layers.mjs";
const { layers, insides } = (await import(layersFile)) as {
  layers: ImportTable;
  insides: Record<string, ImportTable>;
};

/** Parses the first plain code block after a heading of ARCHITECTURE.md. */
function writtenTable(heading: string): ImportTable {
  const pattern = new RegExp(`^#+ ${heading}$.*?\\n\\n\`\`\`\\n(.*?)^\`\`\``, "ms");
  const [, block] = pattern.exec(read("ARCHITECTURE.md")) ?? [];
  expect(block, `the table under "${heading}"`).toBeDefined();
  const table: ImportTable = {};
  for (const line of (block as string).trim().split("\n")) {
    const [left, right] = line.split(" → ") as [string, string];
    const targets =
      right === "everything" ? "*" : right === "nothing else" ? [] : right.split(" ").sort();
    for (const folder of left.split(" ")) table[folder] = targets;
  }
  return table;
}

function sorted(table: ImportTable): ImportTable {
  return Object.fromEntries(
    Object.entries(table).map(([folder, targets]) => [
      folder,
      targets === "*" ? "*" : [...targets].sort(),
    ]),
  );
}

test("the import table matches the one that tidy enforces", () => {
  const { "": _top, base: _base, ...enforced } = layers;
  expect(writtenTable("Import rules")).toEqual(sorted(enforced));
});

test("the table of each folder's inside matches the one that tidy enforces", () => {
  for (const [folder, table] of Object.entries(insides)) {
    expect(writtenTable(`Inside \`src/${folder}\``), folder).toEqual(sorted(table));
    for (const name of Object.keys(table)) {
      expect(existsSync(join(root, "src", folder, name)), `src/${folder}/${name}`).toBe(true);
    }
  }
});

test("ARCHITECTURE.md lists every top-level source folder", () => {
  const page = read("ARCHITECTURE.md");
  const folders = readdirSync(join(root, "src"), { withFileTypes: true })
    .filter((entry) => entry.isDirectory())
    .map((entry) => `src/${entry.name}/`);
  for (const folder of folders) expect(page).toContain(`\`${folder}`);
});

test("the simulator's page lists every planted bug with its number of seeds", () => {
  const tables = read("docs/internals/simulator.md").split("\n\n");
  const listed = (heading: string) => {
    const table = tables.find((text) => text.startsWith(`| ${heading} |`)) ?? "";
    const rows = [...table.matchAll(/^\| (.+) \| ([\d,]+) \|$/gm)];
    return Object.fromEntries(
      rows.map(([, name, seeds]) => [name, Number(seeds?.replace(",", ""))]),
    );
  };
  const planted = (bugs: readonly { name: string; maxSeeds: number }[]) =>
    Object.fromEntries(bugs.map(({ name, maxSeeds }) => [name, maxSeeds]));
  expect(listed("Bug in a cluster")).toEqual(
    planted([...plantedClusterBugs, ...plantedRepairBugs]),
  );
  expect(listed("Bug in a Raft group")).toEqual(planted([...plantedRaftBugs, ...plantedDoubtBugs]));
});

test("every file that a page mentions or links to exists", () => {
  for (const page of pages) {
    const text = read(page);
    const files = [...text.matchAll(/`((?:src|sim|test|tools|examples|bench)\/[\w./-]+\.\w+)`/g)];
    for (const [, file] of files) expect(existsSync(join(root, file as string)), file).toBe(true);
    for (const [, link] of text.matchAll(/\]\((?!https?:|#)([^)#]+)[^)]*\)/g)) {
      expect(existsSync(join(root, page, "..", link as string)), `${page}: ${link}`).toBe(true);
    }
  }
});
