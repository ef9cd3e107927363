// Bugs that are planted in the code that moves users' files, to test the simulator itself. Each names
// the scenario that must find it, and the fault that the sweep needs for that, if any.

import { readTextFile, writeTextFile } from "../../src/io/disk/text-file.ts";
import type { TreeDisk } from "../../src/io/disk/tree-disk.ts";
import { InterruptedRestores } from "../../src/scheduler/agent/kept-data/interrupted-restores.ts";
import { KeptDirectories } from "../../src/scheduler/agent/kept-data/kept-directories.ts";
import { KeptLinker } from "../../src/scheduler/agent/kept-data/kept-linker.ts";
import { ReleaseUsers } from "../../src/scheduler/agent/releases/release-users.ts";
import { DataMachine } from "../data/data-machine.ts";
import type { FaultKind } from "../data/steps.ts";
import { replaceMethod } from "./patch.ts";

export interface PlantedDataBug {
  readonly name: string;
  readonly scenario: string;
  readonly fault?: FaultKind;
  /** Matches the property that the simulator must report. */
  readonly violates: RegExp;
  /** Plants the bug and returns a function that removes it. */
  readonly plant: () => () => void;
}

/** Timing decides whether a process or a backup is the first to miss the data. */
const dataIsLost = /^(an app starts on|a running app sees|a backup reads) /;
const rescued = /^replaced data is rescued$/;
const doNothing = async () => {};

/** Replaces operations of the disk that the agent and a restore use. */
function withDisk(change: (disk: TreeDisk) => Partial<TreeDisk>): () => void {
  return replaceMethod(
    DataMachine,
    "systemOf",
    (systemOf) =>
      function (this: DataMachine, life, kill) {
        const system = systemOf.call(this, life, kill);
        return { ...system, disk: { ...system.disk, ...change(system.disk) } };
      },
  );
}

export const plantedDataBugs: readonly PlantedDataBug[] = [
  {
    name: "a file that has replaced its link stays in the old release",
    scenario: "replaced-database",
    violates: dataIsLost,
    plant: () => replaceMethod(KeptLinker, "takeOver", () => doNothing),
  },
  {
    name: "a database moves while it is open",
    scenario: "keep-database",
    violates: dataIsLost,
    plant: () => replaceMethod(ReleaseUsers, "withPause", () => (_, work) => work(doNothing)),
  },
  {
    name: "a database moves without its WAL",
    scenario: "keep-database",
    violates: dataIsLost,
    plant: () =>
      withDisk((disk) => ({
        statEntry: async (path) => (path.endsWith("-wal") ? undefined : disk.statEntry(path)),
      })),
  },
  {
    name: "an update overlaps with an app that saves by renaming",
    scenario: "saved-earlier",
    violates: dataIsLost,
    plant: () => replaceMethod(ReleaseUsers, "hasService", () => () => false),
  },
  {
    name: "the directory of a worker's data is not synced",
    scenario: "first-deploy",
    violates: /^recovery$/,
    plant: () =>
      withDisk((disk) => ({
        syncFolder: async (path) => (path.endsWith("/kept") ? undefined : disk.syncFolder(path)),
      })),
  },
  {
    name: "a copy to a volume is not synced",
    scenario: "keep-on-volume",
    violates: dataIsLost,
    plant: () =>
      withDisk((disk) => ({
        copyEntry: async (from, _, to) =>
          writeTextFile(disk, to, (await readTextFile(disk, from)) ?? ""),
      })),
  },
  {
    name: "a volume that is not mounted goes unnoticed",
    scenario: "forgotten-volume",
    violates: dataIsLost,
    plant: () => withDisk(() => ({ mountOf: async () => "/" })),
  },
  {
    name: "kept data is not given to the app's user",
    scenario: "update",
    violates: /^recovery$/,
    plant: () => withDisk(() => ({ transferTree: doNothing })),
  },
  {
    name: "a release is removed without a rescue",
    scenario: "left-behind",
    violates: rescued,
    plant: () => replaceMethod(KeptDirectories, "rescue", () => doNothing),
  },
  {
    name: "a restore deletes the data that it replaces",
    scenario: "restore",
    violates: rescued,
    plant: () =>
      withDisk((disk) => ({
        rename: (from, to) =>
          to.includes("/rescued/") ? disk.removeTree(from) : disk.rename(from, to),
      })),
  },
  {
    name: "the journal of a restore is not synced",
    scenario: "restore",
    fault: "loseAll",
    violates: /^recovery$/,
    plant: () =>
      withDisk((disk) => ({
        syncFolder: async (path) =>
          path.endsWith("/restores") ? undefined : disk.syncFolder(path),
      })),
  },
  {
    name: "the agent does not settle an interrupted restore",
    scenario: "restore",
    fault: "kill",
    violates: /^recovery$/,
    plant: () => replaceMethod(InterruptedRestores, "poll", () => doNothing),
  },
];
