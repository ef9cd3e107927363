import { expect, test } from "vitest";
import { noSpaceHint } from "./explain-no-space.ts";

test("the no-space hint blames the quota, the disk, or both if the cause is unknown", () => {
  const roomy = { errors: [], dbSizeBytes: 1e6, dbQuotaBytes: 2e9 };
  expect(noSpaceHint(roomy)).toMatch(/^the disk is full/);
  expect(noSpaceHint({ ...roomy, errors: ["memberID:1 alarm:NOSPACE "] })).toMatch(
    /^run `portal du`.*compact.*alarm disarm/,
  );
  const errors = ["memberID:1 alarm:NOSPACE ", "the disk is full: no space left for the log"];
  expect(noSpaceHint({ ...roomy, errors })).toMatch(/^the disk is full/);
  for (const unsure of [
    undefined,
    { ...roomy, dbQuotaBytes: 2e6 },
    { ...roomy, dbQuotaBytes: 0 },
  ]) {
    expect(noSpaceHint(unsure)).toMatch(/--quota-backend-bytes.*disk/);
  }
});
