// A page and its translation say the same: what a program can compare of them is equal. When a page changes, copy its code blocks and
// figures into the other one, and translate the sentences.
import { readFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { expect, test } from "vitest";
import { codeBlocks } from "./support/code-blocks.ts";

const pages = ["README", "docs/start/tutorial"];

function readPage(name: string): string {
  return readFileSync(fileURLToPath(new URL(`../${name}`, import.meta.url)), "utf8");
}

/** Where its links lead, whatever the language there. Two languages may name them in another order. */
function links(page: string): string[] {
  return Array.from(page.matchAll(/\]\(([^)]+)\)/g), ([, target = ""]) =>
    target.replace(".zh-CN.md", ".md"),
  ).sort();
}

/** The numbers in the rows of its tables. */
function figures(page: string): string[][] {
  const rows = page.split("\n").filter((line) => line.startsWith("|"));
  return rows.map((row) => (row.match(/\d[\d,.]*\d/g) ?? []).sort());
}

test.for(pages)("%s.md and %s.zh-CN.md say the same", (name) => {
  const [english, chinese] = [readPage(`${name}.md`), readPage(`${name}.zh-CN.md`)];
  expect(codeBlocks(english).length).toBeGreaterThan(0);
  expect(codeBlocks(chinese)).toEqual(codeBlocks(english));
  expect(links(chinese)).toEqual(links(english));
  expect(figures(chinese)).toEqual(figures(english));
  const depths = (page: string) => page.match(/^#+ /gm);
  expect(depths(chinese)).toEqual(depths(english));
});
