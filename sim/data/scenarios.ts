// The scripted scenarios, which a sweep interrupts at every system call, and the random ones.

import type { Random } from "../../src/base/random.ts";
import { allDataPaths, type DataPath, dataPaths } from "./app-files.ts";
import { type AppVerb, verbsOf } from "./app-process.ts";
import type { Deploy, Scenario, Step, VolumeMove } from "./steps.ts";

const deploy = (keep: readonly DataPath[], more?: Partial<Deploy>): Step => ({
  do: "deploy",
  keep,
  ...more,
});
const write = (verb: AppVerb, ...paths: DataPath[]) =>
  paths.map((path): Step => ({ do: "write", verb, path }));
const move = (of: VolumeMove["of"], by: VolumeMove["by"]): Step => ({ do: "moveToVolume", of, by });

const both: DataPath[] = ["uploads", "db.sqlite3"];
const all = allDataPaths;
const backedUp: Step[] = [deploy(both), { do: "backUp" }, ...write("append", ...both)];

export const scenarios: readonly Scenario[] = [
  { name: "first-deploy", setup: [], steps: [deploy(all, { hasSeeds: true })] },
  {
    name: "update",
    background: "append",
    setup: [deploy(both), ...write("buffer", "uploads")],
    steps: [deploy(both, { overlaps: true, migrates: true, hasSeeds: true })],
  },
  {
    name: "keep-directory",
    setup: [deploy([]), ...write("append", "uploads", "public/media"), ...write("link", "uploads")],
    steps: [deploy(["uploads", "public/media"], { overlaps: true, hasSeeds: true })],
  },
  {
    name: "keep-database",
    background: "append",
    setup: [deploy([], { hasMailer: true }), ...write("append", "db.sqlite3")],
    steps: [deploy(["db.sqlite3"], { overlaps: true, hasMailer: true })],
  },
  {
    name: "keep-without-new-code",
    setup: [deploy([], { hasSeeds: true }), ...write("append", "uploads", "state.json")],
    steps: [deploy(["uploads", "state.json"], { isSameCode: true })],
  },
  {
    name: "failed-deploy",
    setup: [deploy(["uploads"]), ...write("append", "db.sqlite3")],
    steps: [deploy(both, { crashes: true, user: 1 })],
  },
  {
    name: "unkeep-and-roll-back",
    setup: [deploy([]), deploy(both)],
    steps: [{ do: "rollBack" }, deploy([])],
  },
  {
    name: "left-behind",
    setup: [
      deploy([], { isPlain: true }),
      ...write("append", "uploads", "state.json"),
      deploy([]),
      ...write("append", "uploads"),
      deploy([]),
    ],
    steps: [deploy([]), ...write("append", "uploads"), deploy(["uploads"])],
  },
  {
    name: "replaced-database",
    setup: [deploy(both), ...write("save", "db.sqlite3"), ...write("append", "db.sqlite3")],
    steps: [deploy(both, { overlaps: true })],
  },
  {
    name: "saves-by-renaming",
    setup: [deploy(["state.json"]), ...write("save", "state.json")],
    steps: [
      { do: "restart" },
      ...write("save", "state.json"),
      deploy(["state.json"], { overlaps: true }),
    ],
  },
  {
    name: "saved-earlier",
    background: "save",
    setup: [deploy(["state.json"]), ...write("save", "state.json"), { do: "restart" }],
    steps: [deploy(["state.json"], { overlaps: true })],
  },
  {
    name: "first-save-in-update",
    background: "save",
    setup: [deploy(["state.json"])],
    steps: [deploy(["state.json"], { overlaps: true, migrates: true })],
  },
  {
    name: "recreated-directory",
    setup: [deploy(both), ...write("recreate", "uploads")],
    steps: [deploy(both)],
  },
  {
    name: "keep-on-volume",
    setup: [
      deploy(["state.json"]),
      move("app", "mount"),
      ...write("append", ...both),
      ...write("link", "uploads"),
    ],
    steps: [deploy(["state.json", ...both], { overlaps: true })],
  },
  {
    name: "replaced-on-volumes",
    setup: [
      deploy(both),
      move("uploads", "link"),
      move("db.sqlite3", "mount"),
      ...write("recreate", "uploads"),
      ...write("save", "db.sqlite3"),
      ...write("append", "db.sqlite3"),
    ],
    steps: [deploy(both)],
  },
  {
    name: "forgotten-volume",
    setup: [deploy(both), move("kept", "copy"), { do: "leaveStrays" }],
    steps: [{ do: "forgetVolumes", meanwhile: deploy(all) }],
  },
  {
    name: "upgrade",
    setup: [deploy(all), { do: "leaveStrays" }, ...write("save", "db.sqlite3", "state.json")],
    steps: [{ do: "upgrade" }, deploy(all)],
  },
  {
    name: "expired-assets",
    // The owner's sync also makes the carried assets durable.
    setup: [deploy(both), deploy(both), { do: "leaveStrays" }],
    steps: [{ do: "skipDay" }],
  },
  { name: "delete-data", setup: [deploy(both)], steps: [{ do: "deleteData" }] },
  { name: "restore", setup: backedUp, steps: [{ do: "restore" }] },
  {
    name: "restore-on-volumes",
    setup: [
      ...backedUp,
      move("app", "link"),
      move("uploads", "mount"),
      ...write("save", "db.sqlite3"),
    ],
    steps: [{ do: "restore" }],
  },
  { name: "restore-elsewhere", setup: backedUp, steps: [{ do: "restoreElsewhere" }] },
];

export function scenarioNamed(name: string): Scenario {
  const found = scenarios.find((it) => it.name === name);
  if (!found) throw new Error(`there is no scenario ${name}`);
  return found;
}

/** Few enough steps that the limit of ten rescued directories does not remove any. */
export function drawScenario(random: Random): Scenario {
  const drawDeploy = (): Step =>
    deploy(
      all.filter(() => random.chance(0.6)),
      {
        hasSeeds: random.chance(0.3),
        isSameCode: random.chance(0.15),
        crashes: random.chance(0.2),
        migrates: random.chance(0.3),
        overlaps: random.chance(0.5),
        hasMailer: random.chance(0.2),
        user: random.chance(0.1) ? 1 : 0,
      },
    );
  const drawWrites = () =>
    Array.from({ length: random.between(0, 3) }, () => random.pick(all)).flatMap((path) =>
      write(random.pick(verbsOf[dataPaths[path]]), path),
    );
  const drawCommand = (): Step =>
    random.pick<() => Step>([
      drawDeploy,
      drawDeploy,
      drawDeploy,
      () => move(random.pick(["kept", "app", ...all]), random.pick(["mount", "copy", "link"])),
      () => ({
        do: "forgetVolumes",
        meanwhile: random.pick([drawDeploy(), { do: "restore" }, { do: "backUp" }]),
      }),
      () => ({ do: random.pick(["backUp", "restore", "restore", "restoreElsewhere"]) }),
      () => ({
        do: random.pick([
          "rollBack",
          "rollBack",
          "restart",
          "stop",
          "start",
          "deleteData",
          "acceptData",
        ]),
      }),
      () => ({ do: random.pick(["reboot", "killAgent", "killApp", "leaveStrays", "backUp"]) }),
    ])();
  const first = deploy(
    all.filter(() => random.chance(0.5)),
    { hasSeeds: random.chance(0.3), isPlain: random.chance(0.3) },
  );
  const later = Array.from({ length: random.between(3, 8) }, () => [
    ...drawWrites(),
    drawCommand(),
  ]);
  return {
    name: "random",
    background: random.pick([undefined, "append", "anything"] as const),
    setup: [],
    steps: [first, ...drawWrites(), { do: "backUp" }, ...later.flat()],
  };
}
