import { expect, test } from "vitest";
import { root } from "../support.mjs";
import { posixReason, posixTests } from "./posix-tests.mjs";
import { Repository } from "./repository.mjs";

test("every test that Windows skips exists", () => {
  const repository = new Repository(root);
  for (const [start, ...titles] of Object.values(posixTests).flat()) {
    const text = repository.read(`${start}test.ts`) || repository.read(`${start}test.mjs`);
    expect(text, start).not.toBe("");
    for (const title of titles) expect(text.includes(title), `${start} ${title}`).toBe(true);
  }
});

test("Windows omits process tests and skips single tests, each with a reason", () => {
  const wal = "src/store/wal/wal.test.ts";
  expect(posixReason(wal)).toBeUndefined();
  expect(posixReason("test/start.process.test.ts")).toContain("signals");
  expect(posixReason(wal, "reports a truncated or missing segment")).toContain("POSIX paths");
  expect(posixReason(wal, "another test")).toBeUndefined();
});
