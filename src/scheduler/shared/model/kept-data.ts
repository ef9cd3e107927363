// The schemas of kept directories and files, which hold a worker's data on one machine across releases.

import { z } from "zod";
import { nameSchema } from "./names.ts";

export const pathSchema = z
  .string()
  .max(200)
  .overwrite((path) => path.replaceAll("\\", "/").replace(/^(\.\/)+|\/+$/g, ""))
  .refine(
    (path) => path.split("/").every((name) => /^(?!\.+$)[^\p{Cc}+:*?"<>|,]+$/u.test(name)),
    'must be a path inside the code, such as public/uploads, without any of +:*?"<>|,',
  );

export const keepSchema = z.array(pathSchema).max(32);
export const keepTypesSchema = z
  .strictObject({
    files: keepSchema.optional().describe("The paths of `keep` that are files."),
    directories: keepSchema.optional().describe("The paths of `keep` that are directories."),
  })
  .refine(
    ({ files = [], directories = [] }) => !files.some((path) => directories.includes(path)),
    "must not list a path as both a file and a directory",
  );

export type KeepTypes = z.output<typeof keepTypesSchema>;

/** Agents match these patterns against names that the worker chooses, so backtracking is limited. */
const patternSchema = z
  .string()
  .min(1)
  .max(200)
  .refine(
    (pattern) => !/\*[^/]*\*/.test(pattern),
    "may have one * in each name, as in reports/*.csv",
  );
export const discardSchema = z.array(patternSchema).max(32);
export const assetsSchema = z.array(pathSchema).max(32);

/**
 * Whether a kept path that does not exist yet stands for a file instead of a directory. Earlier
 * releases refuse exactly these names, so no name changes its meaning.
 */
export function isFileName(path: string): boolean {
  return /\.(db3?|sqlite3?|json|csv|txt|log|env)$/i.test(path);
}

/** Returns whether the owner has declared the path a file, or undefined if it has no declared type. */
export function isDeclaredFile(types: KeepTypes | undefined, path: string): boolean | undefined {
  if (types?.files?.includes(path)) return true;
  return types?.directories?.includes(path) ? false : undefined;
}

/**
 * Pins a worker to the machine that has its data. The planner creates the record before it places
 * or updates an instance with `keep`. It outlives the setting and the worker.
 */
export const dataRecordSchema = z.object({
  agent: nameSchema,
  /** The identity of the agent's data directory. A reinstalled machine has another one. */
  identity: z.string(),
  /** Where the data is on that machine. */
  directory: z.string().optional(),
  /**
   * The paths that are kept. The agent adds a path once it is on disk. Only an owner's command
   * removes one, so a path that the disk lacks is missing and not deleted.
   */
  paths: z.array(z.string()).optional(),
  /**
   * The paths that had contents when the agent last looked, with the inode number of their
   * directory. Agents up to release 0.4.0 do not write this field.
   */
  filled: z.array(z.object({ path: z.string(), inode: z.number() })).optional(),
  /** The mount points of the volumes that hold the data or a link to it, apart from that of the agent's directory. */
  volumes: z.array(z.string()).optional(),
  /** The real paths of the files in releases that have replaced their links, and are the data. */
  replacements: z.array(z.string()).optional(),
  /** Explains, with the remedies, why the data cannot be used. The agent sets and removes it. */
  problem: z.string().optional(),
  /** The planner sets this once it has queued the alert for `problem`. */
  isReported: z.boolean().optional(),
  /** The value of `paths` before a move. The agent keeps those that its disk has. */
  formerPaths: z.array(z.string()).optional(),
  /** The identity of the machine that had the data before a restore. Its agent removes this field. */
  replaces: z.string().optional(),
  /** Identifies the last restore. One that was interrupted has taken effect only if its id is here. */
  restoreId: z.string().optional(),
  /** Asks the agent to delete the data and then this record. */
  isDeleting: z.boolean().optional(),
});

export type DataRecord = z.output<typeof dataRecordSchema>;

/** The kind of the event that warns about files that a worker has written into a release. */
export const unkeptEventKind = "unkept-files";

/** The kind of the event that says which type a new kept path has got. */
export const newPathEventKind = "new-kept-path";

/** The kind of the events that report that kept data is missing, and that it is back. */
export const missingDataEventKind = "missing-data";

/** The `state` of an agent whose identity has changed, with the one remedy that loses nothing. */
export const otherDirectoryState =
  "now has another data directory (if the earlier one is on a volume, stop the agent, mount that and start the agent again)";

/** Explains why a worker cannot run on an agent other than that of its record. */
export function describeMissingData(worker: string, { agent }: DataRecord, state: string): string {
  return `its data is on agent ${agent}, which ${state}; if that machine is lost, \`sudo portal data restore ${worker}\` on another starts it from its last backup, or \`portal worker data move ${worker} AGENT\` lets it run with a copy or without the data`;
}
