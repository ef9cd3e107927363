// Turns a command into what Windows can start. Node finds only .exe and .com files, and refuses
// batch files (.cmd, .bat), although npm and every command that it installs are batch files.
//
// A batch file runs in cmd.exe, which parses the command line by its own rules, so an argument must
// be safe for both cmd.exe and the program behind the batch file:
//
// - Between double quotes, cmd.exe treats & | < > ^ ( ) as text. A quote inside is doubled, which
//   keeps the rest of the argument quoted for cmd.exe, and which programs read as one quote.
// - %NAME% is expanded even between quotes. Each % is therefore followed by an expansion that yields
//   nothing, so that no variable name can follow it.
// - !NAME! is expanded only with delayed expansion, which /v:off disables.
// - A line break ends the command and cannot be escaped, so it is rejected.

import { win32 } from "node:path";
import { Status, StatusError } from "../../base/status.ts";
import { nodeFs } from "../node-modules.ts";
import type { Command, Environment, SpawnArguments } from "./types.ts";

/** Skips the registry's AutoRun commands, and runs the rest without its outermost quotes. */
const shellFlags = ["/d", "/s", "/c"];
const programSuffixes = [".com", ".exe", ".bat", ".cmd"];
const emptyExpansion = "%cd:~,%";
/** cmd.exe accepts 8191 characters, including its own path and flags. */
const maxLineLength = 8_000;

export function shellPath(): string {
  return process.env.ComSpec ?? "cmd.exe";
}

export function shellCommand(line: string): string[] {
  return [shellPath(), ...shellFlags, line];
}

/** Throws FAILED_PRECONDITION if the program does not exist or cannot receive an argument. */
export function toSpawn(
  { command, environment, directory }: Command,
  isFile = isExistingFile,
): SpawnArguments {
  const [name = "", ...args] = command;
  // Portal itself builds commands of the form `env NAME=VALUE ... PROGRAM`, and Windows has no env.
  const programAt = name === "env" ? args.findIndex((word) => !/^[^=-][^=]*=/.test(word)) : -1;
  if (programAt > 0) {
    const added = Object.fromEntries(args.slice(0, programAt).map((pair) => pair.split(/=(.*)/s)));
    const rest = { command: args.slice(programAt), environment: { ...environment, ...added } };
    return toSpawn({ ...rest, directory }, isFile);
  }
  const options = { env: withoutDuplicates(environment), cwd: directory };
  const inShell = (line: string, ...flags: string[]): SpawnArguments => {
    if (line.length > maxLineLength)
      throw cannotStart(`cmd.exe accepts at most ${maxLineLength} characters: shorten the command`);
    return {
      file: shellPath(),
      args: [...flags, ...shellFlags, `"${line}"`],
      options: { ...options, windowsVerbatimArguments: true },
    };
  };
  const line = command.at(-1) ?? "";
  if (shellCommand(line).join("\0") === command.join("\0")) {
    if (/[\r\n]/.test(line.trim()))
      throw cannotStart("cmd.exe runs only one line: join the lines with &&, or use a .cmd file");
    return inShell(line.trim());
  }
  const file = findProgram(name, options.env, directory ?? ".", isFile);
  if (!/\.(?:bat|cmd)$/i.test(file)) return { file, args, options };
  return inShell([file, ...args].map(quoteForBatch).join(" "), "/e:on", "/v:off");
}

/**
 * Looks a bare name up in the PATH, and only then in the working directory. Windows would try that
 * directory first, where any downloaded file could take a program's place.
 */
function findProgram(
  name: string,
  environment: Environment,
  directory: string,
  isFile: (path: string) => boolean,
): string {
  const path = Object.entries(environment).find(([key]) => /^path$/i.test(key))?.[1];
  const searched = path ?? process.env.PATH ?? "";
  const isBare = !/[\\/:]/.test(name);
  const folders = isBare
    ? [...searched.replaceAll('"', "").split(";").filter(Boolean), "."]
    : ["."];
  const hasSuffix = programSuffixes.includes(win32.extname(name).toLowerCase());
  for (const folder of folders) {
    for (const suffix of hasSuffix ? [""] : programSuffixes) {
      const file = win32.resolve(directory, folder, name + suffix);
      if (isFile(file)) return file;
    }
  }
  const what = isBare ? `"${name}" in the PATH (${searched})` : win32.resolve(directory, name);
  throw cannotStart(
    `there is no program ${what}; Windows runs only files that end in ${programSuffixes.join(", ")}`,
  );
}

function quoteForBatch(word: string): string {
  if (/[\r\n]/.test(word))
    throw cannotStart("an argument of a .cmd or .bat file cannot contain a line break");
  if (/^[\w+:./\\@-]+$/.test(word)) return word;
  // Programs treat backslashes as escapes only before a quote.
  const escaped = word.replace(/(\\+)("?)/g, (all, slashes: string, quote: string, at: number) =>
    quote !== "" || at + all.length === word.length ? slashes + all : all,
  );
  return `"${escaped.replaceAll('"', '""').replaceAll("%", `%${emptyExpansion}`)}"`;
}

/** Names of variables ignore case. The last spelling wins, so that PATH overrides an inherited Path. */
function withoutDuplicates(environment: Environment): Environment {
  const entries = Object.entries(environment);
  return Object.fromEntries(new Map(entries.map((one) => [one[0].toUpperCase(), one])).values());
}

function isExistingFile(path: string): boolean {
  try {
    // The Microsoft Store's aliases, such as python.exe, are links that `stat` cannot follow.
    return !nodeFs().lstatSync(path).isDirectory();
  } catch {
    return false;
  }
}

function cannotStart(why: string): StatusError {
  return new StatusError(Status.FAILED_PRECONDITION, `Cannot start: ${why}`);
}
