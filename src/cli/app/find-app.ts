// Finds the app that a command is about, and its portal.yaml.

import { existsSync } from "node:fs";
import { dirname, join, relative, resolve } from "node:path";
import { UsageError } from "../../base/operation-error.ts";
import { appOf, isName } from "../../scheduler/shared/model/names.ts";
import type { CommandRun } from "../context/command-run.ts";
import { withAuthor } from "../worker/scheduler-run.ts";

export interface AppFlags {
  readonly app?: string;
  readonly file?: string;
}

export const appFileName = "portal.yaml";

/**
 * Returns the name from --app, else from the app's file, else from the deploy token. A mistake in
 * the file's other settings does not matter, so that it cannot block a rollback.
 */
export async function appNameOf(run: CommandRun, flags: AppFlags): Promise<string> {
  const file = flags.app === undefined ? findAppFile(flags) : undefined;
  const name =
    flags.app ??
    (file ? await readAppName(run, file) : await withAuthor(run, async (it) => it.store.app));
  if (name === undefined) {
    throw new UsageError(
      file ? `${file} does not name an app` : `there is no ${appFileName} here or further up`,
      file ? "add a line such as `app: shop`" : "pass --app NAME, or run `portal init`",
    );
  }
  return checkAppName(name);
}

export function checkAppName(name: string): string {
  if (isName(name) && appOf(name) === name) return name;
  throw new UsageError(`"${name}" is not an app's name`, "use letters, digits, '-' and '_'");
}

/** Returns the path in --file, or else that of the nearest portal.yaml, if there is one. */
export function findAppFile({ file }: AppFlags): string | undefined {
  if (file !== undefined) return file;
  for (let directory = resolve(); ; directory = dirname(directory)) {
    const path = join(directory, appFileName);
    if (existsSync(path)) return relative("", path);
    if (directory === dirname(directory)) return undefined;
  }
}

export async function readAppName(run: CommandRun, file: string): Promise<string | undefined> {
  const name = (await readDocument(run, file)).get("app");
  return typeof name === "string" && name !== "" ? name : undefined;
}

/** Returns the file's path and the secrets that it requires, if there is a file that names `app`. */
export async function findFileOf(run: CommandRun, app: string, flags: AppFlags) {
  const path = findAppFile(flags);
  if (path === undefined || ((await readAppName(run, path)) ?? app) !== app) return undefined;
  const list = (await readDocument(run, path)).get("secrets") as { toJSON?(): unknown } | undefined;
  return { path, secrets: [list?.toJSON?.()].flat() };
}

async function readDocument({ cli }: CommandRun, file: string) {
  const [{ readFileWith }, { parseDocument }] = await Promise.all([
    import("../worker/spec-file.ts"),
    import("yaml"),
  ]);
  return readFileWith(file, cli.io, (text) => parseDocument(text, { schema: "failsafe" }));
}

/** An argument is probably an app's name, so ignoring it could act on the wrong app. */
export function rejectArguments(words: readonly string[], hint: string): void {
  if (words.length > 0) throw new UsageError("this command takes no arguments", hint);
}
