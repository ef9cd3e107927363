// Checks that the tests cited in the feature tables exist.

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { expect, test } from "vitest";

const docs = fileURLToPath(new URL("../docs", import.meta.url));

test("every test cited in the toolkit's feature tables exists", () => {
  const folder = join(docs, "../test/micro");
  const rows = [
    ...readFileSync(join(folder, "README.md"), "utf8").matchAll(
      /\[([^\]]+)\]\(([^)]+\.test\.ts)\) \|$/gm,
    ),
  ];
  expect(rows.length).toBeGreaterThanOrEqual(55);
  for (const [, name = "", file = ""] of rows) {
    expect(readFileSync(join(folder, file), "utf8"), file).toContain(`"${name}`);
  }
});

test("every feature of the gRPC library cites an existing test", () => {
  const page = readFileSync(join(docs, "../src/rpc/grpc/README.md"), "utf8");
  const rows = [...page.matchAll(/ \| (`(?:src|test)\/[^|]*) \|$/gm)];
  expect(rows.length).toBeGreaterThan(30);
  for (const [, shownBy = ""] of rows) {
    let text = "";
    for (const [, file, name] of shownBy.matchAll(/`([^`]+)`|"([^"]+?)(?: \.\.\.)?"/g)) {
      if (file !== undefined) text = readFileSync(join(docs, "..", file), "utf8");
      else expect(text, shownBy).toContain(name);
    }
  }
});
