// Replays the bugs that the simulation has found. Each fault is tied to the text of a system call
// instead of its number, so that a change to the code does not move it.

import { expect, it } from "vitest";
import { runScenario } from "./data-world.ts";
import { scenarioNamed } from "./scenarios.ts";
import type { FaultKind, Scenario } from "./steps.ts";

/** The fault strikes before the first call that matches, or with "after" before the next one. */
type Trigger = readonly [fault: FaultKind, when: "before" | "after", call: RegExp];

async function expectSurvival(scenario: Scenario, ...triggers: Trigger[]): Promise<void> {
  const waiting = [...triggers];
  let previous = "";
  const faults = (_: number, text: string) => {
    const [, when, call] = waiting[0] ?? [];
    const isDue = call?.test(when === "after" ? previous : text);
    previous = text;
    return isDue ? waiting.shift()?.[0] : undefined;
  };
  const { violation } = await runScenario(scenario, { seed: 1, faults });
  expect(violation).toBeUndefined();
  expect(waiting).toEqual([]);
}

const keeping = (...keep: ("uploads" | "public/media" | "db.sqlite3")[]): Scenario => ({
  name: "keeping",
  setup: [],
  steps: [{ do: "deploy", keep }],
});

it("syncs a kept directory that a killed agent has created", () =>
  expectSurvival(keeping("uploads"), ["kill", "after", /^mkdir .*kept\/shop\/uploads$/]));

it("syncs the parent of a link, because the app may put its data there", () => {
  const { steps } = keeping("public/media");
  const recreate = { do: "write", verb: "recreate", path: "public/media" } as const;
  return expectSurvival({ name: "nested", setup: steps, steps: [recreate] });
});

it("accepts a deploy after a crash that followed the copy of an asset", () =>
  expectSurvival(scenarioNamed("update"), ["loseNone", "after", /^rename .*asset.* .*\.js$/]));

it("repeats a deletion soon after it has failed on a full disk", () =>
  expectSurvival(scenarioNamed("delete-data"), ["noNames", "before", /^mkdir .*staging/]));

it("leaves a running app its directory if the disk has no room for the link", () =>
  expectSurvival(scenarioNamed("keep-directory"), ["noBlocks", "before", /^symlink .*media/]));

it("does not wait for a kept file that the app had not synced before a power cut", () => {
  // On the full disk, the app creates its database and fails before it syncs that.
  const steps = [...keeping("db.sqlite3").steps, { do: "reboot" } as const];
  const fault: Trigger = ["noBlocks", "before", /^create .*serving\.json/];
  return expectSurvival({ name: "unsynced", setup: [], steps }, fault);
});

it("does not let a power cut bring back a replacement that a killed agent has moved", () =>
  expectSurvival(scenarioNamed("recreated-directory"), [
    "kill",
    "after",
    /^rename .*uploads .*staging/,
  ]));

it("accepts a deploy after a power cut has undone the removal of an expired asset", () =>
  expectSurvival(scenarioNamed("expired-assets"), ["loseAll", "after", /^remove .*\.js$/]));

it("undoes a restore that has failed on a full disk after the data has moved to a volume", () => {
  const keep = ["uploads", "db.sqlite3", "state.json"] as const;
  const setup = [{ do: "deploy", keep }, { do: "backUp" }] as const;
  const steps = [{ do: "restore" }, { do: "moveToVolume", of: "app", by: "copy" }] as const;
  const fault: Trigger = ["noNames", "before", /^rename \S*kept\/shop\/uploads \S*rescued/];
  return expectSurvival({ name: "moved-restore", setup, steps }, fault);
});

it("refuses a restore while the volume that has the link to the data is not mounted", () => {
  const setup = [
    { do: "deploy", keep: ["db.sqlite3"] },
    { do: "backUp" },
    { do: "moveToVolume", of: "kept", by: "mount" },
    { do: "moveToVolume", of: "app", by: "link" },
    { do: "deploy", keep: ["db.sqlite3", "uploads"] },
  ] as const;
  const steps = [{ do: "forgetVolumes", meanwhile: { do: "restore" } }] as const;
  return expectSurvival({ name: "link-on-volume", setup, steps });
});
