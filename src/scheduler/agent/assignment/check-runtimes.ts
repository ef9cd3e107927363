// Compares the versions of Node and Python that a project asks for with those that its build will
// find in PATH.
//
// A mismatch is a warning and never stops a build. Many apps run well outside their `engines`, a
// build may install its own interpreter, and a release that is serving must remain buildable on
// another server and after an upgrade of the system.

import { join, posix } from "node:path";
import satisfies from "semver/functions/satisfies.js";
import validRange from "semver/ranges/valid.js";
import { isRecord, tryParseJson } from "../../../base/encoding/try-parse-json.ts";
import type { TreeDisk } from "../../../io/disk/tree-disk.ts";
import type { Processes } from "../../../io/process/processes.ts";
import { withAbsolutePath } from "../instance/absolute-path.ts";
import { type InstancesOptions, inherit } from "../instance/create-instances.ts";
import { logFileName } from "../instance/logs/log-files.ts";
import type { InstanceOptions } from "../instance/types.ts";

/**
 * Returns a message for each mismatch, and writes it to the log of `build`, which runs in
 * `directory` of `release`. Never rejects: a version that cannot be determined is not compared.
 */
export type CheckRuntimes = (
  build: Pick<InstanceOptions, "spec" | "environment" | "folder">,
  code: { readonly release: string; readonly directory: string | undefined },
) => Promise<string[]>;

const runtimes = [
  { name: "Node", program: "node", file: "package.json", field: "`engines` in ", parse: nodeRange },
  { name: "Python", program: "python3", file: ".python-version", field: "", parse: pythonRange },
];

const timeoutMs = 10_000;
const maxFileBytes = 1024 * 1024;
const maxRangeLength = 200;

export function createCheckRuntimes(
  options: Pick<InstancesOptions, "environment">,
  { disk, processes }: { readonly disk: TreeDisk; readonly processes: Pick<Processes, "run"> },
): CheckRuntimes {
  return async ({ spec, environment, folder }, { release, directory = "" }) => {
    const inherited = inherit(options.environment, spec.user !== undefined);
    const context = {
      environment: { ...inherited, ...withAbsolutePath(environment, spec) },
      directory: spec.directory,
      user: spec.user,
      timeoutMs,
    };
    const checks = runtimes.map(async ({ name, program, file, field, parse }) => {
      const range = parse(await readText(disk, release, posix.join(directory, file)));
      if (!range || range.length > maxRangeLength || !validRange(range)) return [];
      const { output } = await processes.run({ ...context, command: [program, "--version"] });
      const version = /^(?:v|Python )(\d+\.\d+\.\d+)/m.exec(output)?.[1];
      if (!version || satisfies(version, range)) return [];
      return `${field}${file} asks for ${name} ${range}, but \`${program}\` on this server is ${version}. Unless the build installs its own, install that version on the server and put it first in the app's PATH, or change the file`;
    });
    const mismatches = (await Promise.all(checks.map((check) => check.catch(() => [])))).flat();
    const lines = mismatches.map((text) => `portal: warning: ${text}.\n`).join("");
    if (lines) await append(disk, join(folder, logFileName), Buffer.from(lines)).catch(() => {});
    return mismatches;
  };
}

function nodeRange(text: string): string | undefined {
  const manifest = tryParseJson(text);
  const range = isRecord(manifest) && isRecord(manifest.engines) && manifest.engines.node;
  return typeof range === "string" ? range.trim().replace(/\s+/g, " ") : undefined;
}

/** The file may list several versions. Their patch levels are ignored, as distributions fix those. */
function pythonRange(text: string): string | undefined {
  return text.match(/(?<=^[ \t]{0,9}(?:c?python[-@]?)?)\d+(?:\.\d+)?/gm)?.join(" || ");
}

/** Follows no links. Only ASCII matters, so dropping all else also decodes a BOM and UTF-16. */
async function readText(disk: TreeDisk, release: string, file: string): Promise<string> {
  if (!(await disk.statEntry(join(release, file)))) return "";
  const text = await disk.withEntry(release, file, (path) => disk.readEntry(path, maxFileBytes));
  return text.replace(/[^\t\n\r -~]/g, "");
}

async function append(disk: TreeDisk, path: string, bytes: Buffer): Promise<void> {
  const file = await disk.open(path, (await disk.exists(path)) ? "read-write" : "create-exclusive");
  try {
    await file.write(bytes, 0, bytes.length, await file.size());
  } finally {
    await file.close();
  }
}
