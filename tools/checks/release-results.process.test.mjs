import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { beforeEach, expect, test } from "vitest";
import { useFolder } from "../../test/support/hooks.mjs";
import { ReleaseResults } from "./release-results.mjs";

const work = useFolder("results");
let checkout;
const git = (...words) => execFileSync("git", words, { cwd: checkout, stdio: "pipe" });
const settings = ["user.name=test", "user.email=test@example.com", "commit.gpgSign=false"];
const commit = () =>
  git(...settings.flatMap((one) => ["-c", one]), "commit", "--allow-empty", "-m", "test");
const edit = () => writeFileSync(join(checkout, "new"), "");
const revert = () => rmSync(join(checkout, "new"));
const open = (env = {}) => new ReleaseResults({ checkout, folder: `${checkout}-results`, env });
const part = (state, meanwhile) => async (logFile) => {
  await meanwhile?.();
  return { state, logFile, durationMs: 1, totals: "", failures: [] };
};

beforeEach(() => {
  checkout = mkdtempSync(join(work, "checkout-"));
  git("init");
  commit();
});

test("a later run reads the results of its own commit only", async () => {
  await open().record("a", part("passed"));
  expect([open().read("a").state, open().read("b")]).toEqual(["passed", undefined]);
  commit();
  expect(open().read("a")).toBeUndefined();
});

test("a part that passes later keeps the count and the output of its failures", async () => {
  const failure = await open().record("a", part("failed"));
  await open().record("a", part("interrupted"));
  await open().record("a", part("passed"));
  expect(open().read("a")).toMatchObject({ state: "passed", earlierFailures: 1 });
  expect(open().read("a").logFile).not.toBe(failure.logFile);
});

test("a concurrent run does not erase a failure, nor an interrupted one a pass", async () => {
  await open().record(
    "a",
    part("passed", () => open().record("a", part("failed"))),
  );
  await open().record("a", part("interrupted"));
  expect(open().read("a")).toMatchObject({ state: "passed", earlierFailures: 1 });
});

test.each(["", "null", '{"state":"passed"}'])(
  "the damaged record %j is not a pass",
  async (text) => {
    const { logFile } = await open().record("a", part("passed"));
    writeFileSync(join(logFile, "../9.json"), text);
    expect(open().read("a").state).toBe("failed");
  },
);

test("a result does not count if the checkout differs before or after the part", async () => {
  await open().record("edited", part("passed", edit));
  await open().record("reverted", part("passed", revert));
  await open().record("committed", part("passed", commit));
  git("reset", "HEAD~");
  expect(["edited", "reverted", "committed"].filter((name) => open().read(name))).toEqual([]);
});

test("a run with other settings or files neither records nor reads results", async () => {
  await open({ PORTAL_SKIP_KUBERNETES_NODE: "1" }).record("a", part("passed"));
  expect(open().read("a")).toBeUndefined();
  await open().record("a", part("passed"));
  expect(open({ PORTAL_TEST_SEED: "5" }).read("a")).toBeUndefined();
  edit();
  expect(open().read("a")).toBeUndefined();
});
