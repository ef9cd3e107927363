// Checks that a page and its translation have the same code blocks, links, figures and heading
// structure. When you change one, make the same change in the other.
import { readFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { expect, test } from "vitest";
import { codeBlocks } from "./support/code-blocks.ts";

const pages = ["README", "docs/internals/tutorial"];

function readPage(name: string): string {
  return readFileSync(fileURLToPath(new URL(`../${name}`, import.meta.url)), "utf8");
}

/** Returns a page's link targets without their language suffix, sorted because word order differs. */
function links(page: string): string[] {
  return Array.from(page.matchAll(/\]\(([^)]+)\)/g), ([, target = ""]) =>
    target.replace(".zh-CN.md", ".md"),
  ).sort();
}

/** Returns the numbers in each table row. */
function figures(page: string): string[][] {
  const rows = page.split("\n").filter((line) => line.startsWith("|"));
  return rows.map((row) => (row.match(/\d[\d,.]*\d/g) ?? []).sort());
}

test.for(pages)("%s.md matches its Chinese translation", (name) => {
  const [english, chinese] = [readPage(`${name}.md`), readPage(`${name}.zh-CN.md`)];
  expect(codeBlocks(english).length).toBeGreaterThan(0);
  expect(codeBlocks(chinese)).toEqual(codeBlocks(english));
  expect(links(chinese)).toEqual(links(english));
  expect(figures(chinese)).toEqual(figures(english));
  const depths = (page: string) => page.match(/^#+ /gm);
  expect(depths(chinese)).toEqual(depths(english));
});
