// Every link between the documents leads to a file, and to a heading that it has.
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { expect, test } from "vitest";

const root = dirname(import.meta.dirname);

test("no link between the documents is dead", () => {
  const links = documentsIn(".").flatMap((from) =>
    Array.from(proseOf(from).matchAll(/\]\((?!\w+:)(\S+?)\)/g), ([, to = ""]) => ({ from, to })),
  );
  expect(links.length).toBeGreaterThan(100);
  expect(links.filter(({ from, to }) => !leadsSomewhere(from, to))).toEqual([]);
});

test("the README links to every page of the manual", () => {
  const readme = proseOf("README.md");
  const pages = documentsIn("docs").filter((page) => !page.endsWith(".zh-CN.md"));
  expect(pages.filter((page) => !readme.includes(`](${page})`))).toEqual([]);
});

function documentsIn(folder: string): string[] {
  return readdirSync(join(root, folder), { withFileTypes: true }).flatMap((entry) => {
    const path = join(folder, entry.name);
    if (!entry.isDirectory()) return path.endsWith(".md") ? [path] : [];
    return /^(\.|node_modules$|dist$|portal-)/.test(entry.name) ? [] : documentsIn(path);
  });
}

function leadsSomewhere(from: string, to: string): boolean {
  const [file, anchor] = to.split("#");
  const path = file ? join(dirname(from), file) : from;
  if (!existsSync(join(root, path))) return false;
  if (anchor === undefined || !path.endsWith(".md")) return true;
  const headings = proseOf(path).match(/(?<=^#+ ).*/gm) ?? [];
  return headings.some((heading) => anchorOf(heading) === anchor);
}

/** As GitHub makes it. */
function anchorOf(heading: string): string {
  const kept = heading.toLowerCase().match(/[\p{Letter}\w -]/gu) ?? [];
  return kept.join("").replaceAll(" ", "-");
}

function proseOf(path: string): string {
  const parts = readFileSync(join(root, path), "utf8").split(/^```/m);
  return parts.filter((_, at) => at % 2 === 0).join("");
}
