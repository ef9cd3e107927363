import { expect, test } from "vitest";
import { Draft } from "./draft.ts";
import { validateDrafts } from "./validate-drafts.ts";

test("an import names the variables that look secret, and keeps them", () => {
  const environment = {
    SECRET_KEY_BASE: "1",
    API_KEY: "2",
    DATABASE_URL: "postgres://shop:hunter2@db.test/shop",
    RAILS_ENV: "production",
  };
  const draft = new Draft("web", {}).fill([], () => ({ run: { command: ["web"] }, environment }));
  const { workers, refused } = validateDrafts([draft], {});
  expect(refused).toEqual([]);
  expect(workers[0]?.spec.environment).toEqual(environment);
  expect(workers[0]?.notes).toEqual([
    expect.stringContaining("can read SECRET_KEY_BASE, API_KEY, DATABASE_URL; to hide"),
  ]);
});
