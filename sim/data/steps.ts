// The vocabulary of scenarios: what the app and its owner do, and the faults that interrupt them.

import type { DataPath } from "./app-files.ts";
import type { AppVerb } from "./app-process.ts";

export interface Deploy {
  readonly keep: readonly DataPath[];
  /** The code has files at the data paths, as a project with a checked-in database does. */
  readonly hasSeeds?: boolean;
  /** The code stays the same, so that only the settings change. */
  readonly isSameCode?: boolean;
  /** The new processes write to the data and then crash, so the deploy is rolled back. */
  readonly crashes?: boolean;
  /** A release command writes to the data while the old processes run. */
  readonly migrates?: boolean;
  /** The new process starts before the old one stops. */
  readonly overlaps?: boolean;
  /** A second process shares the release and the data. */
  readonly hasMailer?: boolean;
  /** It stays a plain worker, whose deploys are not refused for files other than databases. */
  readonly isPlain?: boolean;
  /** The index of the user that runs the app. The default is the app's own user. */
  readonly user?: 0 | 1;
}

export interface VolumeMove {
  /** All kept data, that of the app, or one path of it. */
  readonly of: "kept" | "app" | DataPath;
  /** "copy" also mounts the volume, but leaves the stale files below the mount point. */
  readonly by: "mount" | "copy" | "link";
}

export type Step =
  | { readonly do: "write"; readonly verb: AppVerb; readonly path: DataPath }
  | ({ readonly do: "deploy" } & Deploy)
  | ({ readonly do: "moveToVolume" } & VolumeMove)
  /** The machine reboots without its volumes, and the owner mounts them only after `meanwhile`. */
  | { readonly do: "forgetVolumes"; readonly meanwhile?: Step }
  | { readonly do: "rollBack" | "stop" | "start" | "restart" | "deleteData" | "acceptData" }
  | { readonly do: "backUp" | "restore" | "restoreElsewhere" | "leaveStrays" }
  | { readonly do: "reboot" | "killAgent" | "killApp" | "skipDay" }
  /** The agent restarts on the files and the record that release 0.4.0 would have left. */
  | { readonly do: "upgrade" };

export interface Scenario {
  readonly name: string;
  /** These steps run without faults. */
  readonly setup: readonly Step[];
  readonly steps: readonly Step[];
  /** During the steps, the processes also do this to the kept paths shortly after each start. */
  readonly background?: "append" | "save" | "anything" | undefined;
}

/**
 * The faults that can happen just before one system call of the agent or of a restore:
 *
 * - The power fails, and the disk loses all, some or none of the unsynced changes.
 * - `syncAndLoseAll` lets the app sync a write to each kept path first.
 * - The calling process is killed, while the app keeps running.
 * - The disks run out of blocks, or also of room for names, for a while.
 * - The app appends to each kept path, or saves each by renaming.
 */
export const faultKinds = [
  ...(["loseAll", "loseSome", "loseNone", "syncAndLoseAll", "kill"] as const),
  ...(["noBlocks", "noNames", "append", "save"] as const),
];

export type FaultKind = (typeof faultKinds)[number];

/**
 * Returns the fault, if any, for the call with this number. The first call after the setup is 1.
 * `text` is the name and the paths of the call, such as "rename FROM TO".
 */
export type FaultPlan = (call: number, text: string) => FaultKind | undefined;
