// JSX renders strings as text, so stored data could become markup only through the APIs listed here.
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";

const page = join(import.meta.dirname, "../../src/dashboard/page");
const parsesHtml =
  /(inner|outer|insertAdjacent|set|parse)HTML|DOMParser|createContextualFragment|srcdoc|document\.write/i;

test("the page uses no API that parses a string as HTML", () => {
  const names = readdirSync(page, { recursive: true, encoding: "utf8" });
  const sources = names.filter((name) => /(?<!\.test)\.tsx?$/.test(name));
  expect(sources).toContain("app.tsx");
  const isUnsafe = (name: string) => parsesHtml.test(readFileSync(join(page, name), "utf8"));
  expect(sources.filter(isUnsafe)).toEqual([]);
});
