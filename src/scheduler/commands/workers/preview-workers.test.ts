import { expect, test } from "vitest";
import { PlanWorld, specOf, type TestSpec } from "../../planner/testing/plan-world.ts";
import { applyWorkers } from "../../shared/changes/apply-workers.ts";
import { readHistory } from "../view/history-view.ts";
import { appliedView, previewWorkers } from "./preview-workers.ts";

const file = (...specs: TestSpec[]) => specs.map((spec) => ({ spec: specOf(spec) }));

async function changesOf(before: Partial<TestSpec>, after: Partial<TestSpec>) {
  const world = new PlanWorld();
  world.worker({ name: "web", ...before });
  const applied = await previewWorkers(world.author, file({ name: "web", ...after }));
  return applied.map(appliedView)[0]?.changes;
}

test("predicts the real change, and writes nothing", async () => {
  const world = new PlanWorld();
  for (const name of ["same", "scaled", "updated"]) world.worker({ name });
  const workers = file(
    { name: "same" },
    { name: "scaled", count: 2 },
    { name: "updated", priority: 1 },
    { name: "new" },
    { name: "new", count: 3 },
  );
  const { revision } = world.store;
  const preview = (await previewWorkers(world.author, workers)).map(appliedView);
  expect(world.store.revision).toBe(revision);
  expect(preview.map(({ outcome, restarts, changes }) => [outcome, restarts, ...changes])).toEqual([
    ["unchanged", false],
    ["changed", false, "count: 1 -> 2"],
    ["changed", true, "priority: 0 -> 1"],
    ["created", false, 'run: none -> {"command":["run"]}', "count: none -> 1"],
    ["changed", false, "count: 1 -> 3"],
  ]);
  expect((await applyWorkers(world.author, workers)).map(appliedView)).toEqual(preview);
});

test("reports that a secret has changed without showing it", async () => {
  const before = { LEVEL: "info", api_token: "s1", DB: "pg://u:s2@h", PIN: "s3", KEY: "s4" };
  const environment = { LEVEL: "debug", api_token: "s5", DB: "pg://u:s6@h", KEY: "s4" };
  expect(
    await changesOf({ environment: before }, { environment, secrets: { PIN: "pin" } }),
  ).toEqual([
    'environment.LEVEL: "info" -> "debug"',
    'environment.api_token: "(hidden)" -> "(hidden, changed)"',
    'environment.DB: "(hidden)" -> "(hidden, changed)"',
    'environment.PIN: "(hidden)" -> none',
    'secrets.PIN: none -> "pin"',
  ]);
});

test("shows a difference at the end of a long value", async () => {
  const run = (last: string) => ({ run: { shell: `${"x".repeat(500)} ${last}` } });
  expect((await changesOf(run("old"), run("new")))?.join()).toMatch(/x old" -> \.\.\.x+ new"$/);
});

test("hides the password of a URL in a command", async () => {
  const run = (url: string) => ({ run: { shell: `migrate ${url}` } });
  expect(await changesOf(run("pg://u:s1@a"), run("pg://u:s2@b"))).toEqual([
    'run.shell: "migrate pg://u:(hidden)@a" -> "migrate pg://u:(hidden)@b"',
  ]);
  expect(await changesOf(run("pg://u:s1@a"), run("pg://u:s2@a"))).toEqual([
    "the password in a URL has changed",
  ]);
});

test("hides the query of an artifact's URL, which may hold a signature", async () => {
  const at = (url: string) => ({ artifact: { sha256: "a".repeat(64), url } });
  expect(await changesOf(at("https://h/a?sig=s1"), at("https://h/b?sig=s2"))).toEqual([
    'artifact.url: "https://h/a?(hidden)" -> "https://h/b?(hidden, changed)"',
  ]);
});

test("the history hides the same values as a preview", async () => {
  const { author } = new PlanWorld();
  for (const API_TOKEN of ["s1", "s2"])
    await applyWorkers(author, file({ name: "web", environment: { API_TOKEN } }));
  expect((await readHistory(author.store, "web"))?.generations[0]?.changes).toEqual([
    'environment.API_TOKEN: "(hidden)" -> "(hidden, changed)"',
  ]);
});
