// Checks that every link between the documents points to an existing file and heading.

import { existsSync, readdirSync, readFileSync } from "node:fs";
import { dirname, join, posix, sep } from "node:path";
import { expect, test } from "vitest";
import { relativeLinks, withoutCode } from "./support/markdown-links.ts";

const root = dirname(import.meta.dirname);
const pagePath = /\bdocs\/[\w/-]+\.md(?:#[\w-]+)?/g;
const anchorsByPath = new Map<string, Set<string>>();

test("no link between the documents is dead", () => {
  const links = documentsIn(".").flatMap((from) =>
    relativeLinks(readFileSync(join(root, from), "utf8")).map((to) => ({ from, to })),
  );
  expect(links.length).toBeGreaterThan(100);
  expect(links.filter(({ from, to }) => !resolves(from, to))).toEqual([]);
});

test("the manual's index links to every page, or to the overview of its directory", () => {
  const pages = documentsIn("docs").map((page) => page.replaceAll(sep, "/"));
  const isListed = (page: string) => {
    const index = pages.find((other) => other === `${dirname(page)}.md`) ?? "docs/README.md";
    return proseOf(index).includes(`](${posix.relative(dirname(index), page)})`);
  };
  expect(pages.filter((page) => !isListed(page))).toEqual(["docs/README.md"]);
});

test("every page that the source, a tool or a deployment names exists", () => {
  const named = ["deploy", "examples", "proto", "src", "tools"].flatMap((folder) =>
    readdirSync(join(root, folder), { recursive: true, encoding: "utf8" })
      .filter((name) => /(\.(m?[jt]s|cjs|proto|ya?ml|service|txt|tpl)|Dockerfile)$/.test(name))
      .filter((name) => !/node_modules|\.test\./.test(name))
      .flatMap((name) => readFileSync(join(root, folder, name), "utf8").match(pagePath) ?? []),
  );
  expect(named.length).toBeGreaterThan(20);
  expect(named.filter((page) => !resolves(".", page))).toEqual([]);
});

function documentsIn(folder: string): string[] {
  return readdirSync(join(root, folder), { withFileTypes: true }).flatMap((entry) => {
    const path = join(folder, entry.name);
    if (!entry.isDirectory()) return path.endsWith(".md") ? [path] : [];
    return /^(\.|node_modules$|dist$|portal-)/.test(entry.name) ? [] : documentsIn(path);
  });
}

function resolves(from: string, to: string): boolean {
  const [file, anchor] = to.split("#");
  const path = file ? join(dirname(from), file) : from;
  if (!existsSync(join(root, path))) return false;
  if (anchor === undefined || !path.endsWith(".md")) return true;
  return anchorsIn(path).has(anchor);
}

/** GitHub numbers the anchors of repeated headings. */
function anchorsIn(path: string): Set<string> {
  let anchors = anchorsByPath.get(path);
  if (anchors) return anchors;
  anchors = new Set();
  for (const heading of proseOf(path).match(/(?<=^#+ ).*/gm) ?? []) {
    let anchor = anchorOf(heading);
    for (let count = 1; anchors.has(anchor); count++) anchor = `${anchorOf(heading)}-${count}`;
    anchors.add(anchor);
  }
  anchorsByPath.set(path, anchors);
  return anchors;
}

/** Returns the anchor that GitHub generates for a heading. */
function anchorOf(heading: string): string {
  const kept = heading.toLowerCase().match(/[\p{Letter}\w -]/gu) ?? [];
  return kept.join("").replaceAll(" ", "-");
}

function proseOf(path: string): string {
  return withoutCode(readFileSync(join(root, path), "utf8"));
}
