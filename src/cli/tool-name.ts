// What somebody has to type to run this very program again, from the folder where it was started. Texts are written
// with "portal", and get that name when they are printed.

import { readFileSync, realpathSync, statSync } from "node:fs";
import { delimiter, join, relative, resolve, sep } from "node:path";

export interface Invocation {
  /** The file that is the command. */
  readonly path: string;
  readonly environment: Readonly<Record<string, string | undefined>>;
  /** Default: that of the process. */
  readonly folder?: string;
}

const projectCommands = join("node_modules", ".bin");
const maxShimBytes = 16 * 1024;

/** "portal", "npx portal", "bin/portal", "./portal", or a whole path; quoted for a shell. */
export function toolName({ path, environment, folder = "." }: Invocation): string {
  if (environment.PORTAL_TOOL) return environment.PORTAL_TOOL;
  const found = lastingPath(environment).find((one) => realPathOf(join(one, "portal")));
  if (found !== undefined && leadsTo(join(found, "portal"), path)) return "portal";
  // Package managers go to the project's folder, and say where the person is.
  const here = realPathOf(environment.INIT_CWD ?? folder);
  if (here === undefined) return shellWord(path);
  const installed = join(projectCommands, "portal");
  if (leadsTo(resolve(here, installed), path)) {
    // Only here: anywhere else npx would fetch a stranger's package of that name.
    return environment.npm_command === "exec" ? "npx portal" : installed;
  }
  const near = relative(here, path);
  if (near.startsWith("..")) return shellWord(path);
  return shellWord(near.includes(sep) ? near : `.${sep}${near}`);
}

/** Our own help or hint, with `tool` wherever a command begins. */
export function spellCommands(text: string, tool: string): string {
  return text.replace(/(?<=^|`|\$ |\| |<\(|e\.g\. |(?<!Usage): )portal(?=\s+[a-z<-])/g, () => tool);
}

/** For a text that may cite what users wrote: only commands in backticks. */
export function spellQuotedCommands(text: string, tool: string): string {
  return text.replace(/(?<=`)portal(?= [a-z-][^`\n]*`)/g, () => tool);
}

export function shellWord(word: string): string {
  return /^[\w@%+=:,./-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`;
}

/** Without what a package manager adds for one run: the next terminal does not have it. */
function lastingPath({ PATH = "" }: Invocation["environment"]): string[] {
  return PATH.split(delimiter).filter((one) => one !== "" && !one.endsWith(projectCommands));
}

/** By a link, also to its twin for package managers, or by a short script such as pnpm writes. */
function leadsTo(file: string, path: string): boolean {
  try {
    if (realpathSync(file).replace(/\.cjs$/, "") === realpathSync(path)) return true;
    const isShort = statSync(file).size <= maxShimBytes;
    return isShort && readFileSync(file, "utf8").includes("portal-kv/bin/portal");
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
