// Converts a Procfile to workers that run as they would under foreman. Each process type is a shell
// command with the variables from `.env`. PORT increases by 100 for each type and by 1 for each
// instance. Standard input stays open like foreman's terminal, because file watchers exit when it
// ends. As on Heroku, `release` runs before each deployment.

import { dirname, join } from "node:path";
import { Draft, ImportError, type Imported, type Source } from "./draft.ts";
import { noteEnvDifferences } from "./env-differences.ts";
import { noteSkippedLines, parseEnvFile, plainDialect } from "./env-file.ts";
import { readDotEnv, readText } from "./files.ts";

export function importProcfile({ path, text, env }: Source): Imported {
  const directory = dirname(path);
  const notes: string[] = [];
  const types = parseProcfile(text, notes);
  const envText = readDotEnv(join(directory, ".env")) ?? "";
  const variables = parseEnvFile(envText, plainDialect);
  const skipped = noteSkippedLines(envText);
  if (skipped) notes.push(`ignored in .env: ${skipped}`);
  notes.push(...noteEnvDifferences(envText).map((note) => `.env: ${note}`));
  const base = variables.PORT || env.PORT || 5000;
  const firstPort = Number(base);
  if (!Number.isInteger(firstPort))
    throw new ImportError(`the variable PORT is not a number: ${JSON.stringify(base)}`);
  if (readText(join(directory, ".foreman")) !== undefined) {
    notes.push("ignored: .foreman (set instance counts with `portal worker scale`)");
  }
  const drafts = [...types].map(([name, command], index) =>
    new Draft(name, {}).fill([], (draft) => {
      const port = firstPort + 100 * index;
      if (name === "web")
        draft.notes.push(
          `PORT is ${port} for the first instance and increases by 1 for each further instance`,
        );
      draft.isReleaseJob = name === "release";
      const numbering = `export PORT=$((PORT + PORTAL_SLOT)) PS=${name}.$((PORTAL_SLOT + 1))`;
      return {
        run: { shell: `${numbering}; ${withExec(command)}` },
        directory,
        environment: draft.variables({ ...variables, PORT: port }),
        stop: { wholeGroup: true },
        ...(draft.isReleaseJob
          ? { kind: "job", restart: { policy: "never" } }
          : { stdin: "open", dependsOn: types.has("release") ? ["release"] : [] }),
      };
    }),
  );
  return { drafts, notes };
}

/** Returns the command of each process type, and adds a note for each invalid line. */
export function parseProcfile(text: string, notes: string[]): Map<string, string> {
  const types = new Map<string, string>();
  for (const [index, line] of text.split("\n").entries()) {
    const [, name, command] = /^([\w-]+):\s*(\S.*)$/.exec(line.trim()) ?? [];
    if (name && command) types.set(name, command);
    else if (!/^\s*(#|$)/.test(line))
      notes.push(`ignored: line ${index + 1} (expected NAME: COMMAND)`);
  }
  return types;
}

/** Prefixes a simple command with `exec`, so that it replaces the shell as the main process. */
export function withExec(command: string): string {
  return /[;&|(`\n]|^(\w+=|(exec|exit|eval|command|[.:!#])(\s|$))/.test(command)
    ? command
    : `exec ${command}`;
}
