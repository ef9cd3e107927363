// Determines the command that runs this program again from the user's working directory. Help texts
// and hints are written with "portal", which is replaced by that command when they are printed.

import { readFileSync, realpathSync, statSync } from "node:fs";
import { delimiter, isAbsolute, join, relative, resolve, sep } from "node:path";
import { platform } from "../../io/platform/platform.ts";

export interface Invocation {
  /** Path of the executable. */
  readonly path: string;
  readonly environment: Readonly<Record<string, string | undefined>>;
  /** The working directory. Defaults to that of the process. */
  readonly folder?: string;
}

const projectCommands = join("node_modules", ".bin");
const launcher = `portal${platform.launcherSuffix}`;
const maxShimBytes = 16 * 1024;

/**
 * Returns "portal", "npx portal", "bin/portal", "./portal" or an absolute path, quoted for a shell.
 */
export function toolName({ path, environment, folder = "." }: Invocation): string {
  if (environment.PORTAL_TOOL) return environment.PORTAL_TOOL;
  const found = permanentPathEntries(environment).find((one) => realPathOf(join(one, launcher)));
  if (found !== undefined && runsExecutable(join(found, launcher), path)) return "portal";
  // Package managers change to the project directory and put the user's directory in INIT_CWD.
  const here = realPathOf(environment.INIT_CWD ?? folder);
  if (here === undefined) return shellWord(path);
  const installed = join(projectCommands, "portal");
  if (runsExecutable(resolve(here, projectCommands, launcher), path)) {
    // Suggest npx only inside the project. Elsewhere it would download an unrelated package named
    // "portal".
    return environment.npm_command === "exec" ? "npx portal" : installed;
  }
  const near = relative(here, path);
  if (near.startsWith("..") || isAbsolute(near)) return shellWord(path);
  return shellWord(near.includes(sep) ? near : `.${sep}${near}`);
}

/** Replaces "portal" with `tool` wherever it starts a command in a help text or hint. */
export function spellCommands(text: string, tool: string): string {
  return text.replace(/(?<=^|`|\$ |\| |<\(|e\.g\. |(?<!Usage): )portal(?=\s+[a-z<-])/g, () => tool);
}

/** Replaces "portal" only in commands in backticks, for messages that may quote user input. */
export function spellQuotedCommands(text: string, tool: string): string {
  return text.replace(/(?<=`)portal(?= [a-z-][^`\n]*`)/g, () => tool);
}

export function shellWord(word: string): string {
  return platform.shellWord(word);
}

/**
 * Returns the PATH entries without those that a package manager adds for one run, which a new shell
 * will not have.
 */
function permanentPathEntries({ Path = "", PATH = Path }: Invocation["environment"]): string[] {
  return PATH.split(delimiter).filter((one) => one !== "" && !one.endsWith(projectCommands));
}

/**
 * Reports whether `file` runs the executable at `path`, through a symbolic link to it or its .cjs
 * variant, or through a shim script such as pnpm's.
 */
function runsExecutable(file: string, path: string): boolean {
  try {
    if (realpathSync(file).replace(/\.cjs$/, "") === realpathSync(path)) return true;
    const isShort = statSync(file).size <= maxShimBytes;
    return isShort && /portal-kv[\\/]bin[\\/]portal/.test(readFileSync(file, "utf8"));
  } catch {
    return false;
  }
}

function realPathOf(path: string): string | undefined {
  try {
    return realpathSync(path);
  } catch {
    return undefined;
  }
}
