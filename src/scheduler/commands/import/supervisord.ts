// Converts the [program:x] sections of a supervisord.conf and its included files to workers.

import { hostname } from "node:os";
import { dirname, resolve } from "node:path";
import {
  agentLogNote,
  atPosition,
  Draft,
  ImportError,
  type Imported,
  type Positions,
  parseBoolean,
  parseBytes,
  restartLimits,
  type Source,
  type UnsupportedSettings,
  type Variables,
} from "./draft.ts";
import { matchFiles, readText } from "./files.ts";
import { quote, runAfter, splitCommand, withAssignments } from "./shell-words.ts";

interface Section {
  /** The directory of the file that contains the section, which is the value of `%(here)s`. */
  readonly here: string;
  readonly settings: Record<string, string>;
}

/** The values for `%(name)s` expressions. */
type Names = Readonly<Record<string, string | undefined>>;

const unsupportedSettings: UnsupportedSettings = [
  [/^(killasgroup|serverurl)$/, null],
  [/^std(out|err)_/, agentLogNote],
  [/^priority$/, "set a start order with `portal worker set --depends-on`"],
];

/**
 * Delimits a `%(process_num)d` placeholder, which only the running instance can fill in. The text
 * between two marks is the field width. NUL is safe because no command can contain it.
 */
const placeholderMark = "\0";

export function importSupervisord({ path, text, env }: Source): Imported {
  const notes: string[] = [];
  const sections = new Map<string, Section>();
  const positions: Positions = new Map();
  readSections(path, text, sections, positions);
  const common = { ...asNames(env), here: dirname(path), host_node_name: hostname() };
  const patterns = expand(sections.get("include")?.settings.files ?? "", common).match(/\S+/g);
  for (const pattern of patterns ?? []) {
    const files = matchFiles(resolve(common.here, pattern));
    const texts = files.map(readText);
    if (!texts.some(Boolean)) notes.push(`[include] matches no files: ${pattern}`);
    for (const [index, file] of files.entries())
      readSections(file, texts[index] ?? "", sections, positions);
  }
  const { environment = "", user, umask, directory } = sections.get("supervisord")?.settings ?? {};
  const shared = atPosition(positions.get(environment), () => pairsOf(expand(environment, common)));
  const drafts: Draft[] = [];
  const groups = groupsIn(sections);
  for (const [title, { here, settings }] of sections) {
    const [kind = "", name = ""] = title.split(":").map((part) => part.trim());
    if (kind === "eventlistener" || kind === "fcgi-program") {
      notes.push(`ignored: [${title}] (it works only with supervisord)`);
    }
    if (kind.toLowerCase() !== "program") continue;
    const group = groups.get(name) ?? name;
    const names = { ...common, ...asNames(shared), here, program_name: name, group_name: group };
    const inherited = { user, umask, directory, ...sections.get("DEFAULT")?.settings };
    const all = Object.entries({ ...inherited, ...settings }).map(([key, value]) => [
      key,
      /^(command|environment|directory|process_name)$/.test(key)
        ? value
        : value && expandKnown(value, names),
    ]);
    const draft = new Draft(name, Object.fromEntries(all), positions);
    drafts.push(draft.fill(unsupportedSettings, () => specOf(draft, names, shared, common.here)));
  }
  return { drafts, notes };
}

function specOf(draft: Draft, baseNames: Names, shared: Variables, folder: string) {
  const count = draft.number("numprocs");
  const first = draft.number("numprocs_start") ?? 0;
  const before = { ...baseNames, numprocs: String(count ?? 1), process_num: placeholderMark };
  const own = draft.located(draft.text("environment") ?? "", (it) => pairsOf(expand(it, before)));
  const names = { ...before, ...asNames(own) };
  const command = draft.located(draft.text("command") ?? "", (it) =>
    splitCommand(expand(it, names)),
  );
  if (command.length === 0) throw new ImportError("the program has no command");
  const directory = resolve(folder, expand(draft.text("directory") ?? ".", names));
  // With a single process, its name is known now, so that no shell is needed for it.
  const number = (count ?? 1) === 1 && { process_num: String(first) };
  const { environment, assignments } = draft.allVariables({
    SUPERVISOR_ENABLED: 1,
    SUPERVISOR_PROCESS_NAME: expandKnown(draft.text("process_name") ?? "%(program_name)s", {
      ...names,
      ...number,
    }),
    SUPERVISOR_GROUP_NAME: baseNames.group_name,
    ...shared,
    ...own,
  });
  const variables = Object.entries(environment);
  const words = withAssignments(assignments, command);
  const steps = variables
    .filter(([, value]) => isNumbered(value))
    .map(([name, value]) => `export ${name}=${quoteNumbered(value)}`);
  if (isNumbered(directory)) steps.push(`cd ${quoteNumbered(directory)} || exit`);
  if (steps.length > 0 || words.some(isNumbered)) {
    steps.unshift(`process_num=$((PORTAL_SLOT + ${first}))`);
  }
  const umask = draft.text("umask");
  if (umask) steps.push(`umask ${quote(umask)}`);
  draft.isStopped = draft.boolean("autostart") === false;
  const backups = draft.number("stdout_logfile_backups");
  const logBytes = draft.parsed("stdout_logfile_maxbytes", parseBytes);
  return {
    run: runAfter(steps, words, quoteNumbered),
    count,
    directory: isNumbered(directory) ? undefined : directory,
    user: draft.text("user"),
    stdin: "open" as const,
    environment: Object.fromEntries(variables.filter(([, value]) => !isNumbered(value))),
    restart: restartOf(draft),
    stop: {
      ...draft.stop("stopsignal", draft.duration("stopwaitsecs", parseSeconds)),
      wholeGroup: draft.boolean("stopasgroup") ?? false,
    },
    logs: {
      stderrApart: !draft.boolean("redirect_stderr") && draft.has("stderr_logfile"),
      maxBytes: logBytes ? Math.max(logBytes, 4096) : undefined,
      files: backups && Math.min(backups, 100),
    },
  };
}

function restartOf(draft: Draft) {
  const policy = draft.parsed("autorestart", (text) => {
    if (text.toLowerCase() === "unexpected") return "on-failure" as const;
    const always = parseBoolean(text);
    return always === undefined ? undefined : always ? ("always" as const) : ("never" as const);
  });
  if ((draft.text("exitcodes") ?? "0") !== "0")
    draft.noteIgnored("exitcodes", "only exit code 0 counts as success");
  const upMs = draft.duration("startsecs", parseSeconds) ?? 1_000;
  const retries = Math.max(1, draft.number("startretries") ?? 3);
  // With startsecs=0, supervisord never counts a start as failed.
  const attempts = upMs === 0 ? 1_000_000 : retries;
  return { policy: policy ?? "on-failure", ...restartLimits(attempts, upMs, 1_000) };
}

/**
 * Parses an INI file as Python's configparser does. Keys are case-insensitive and end at `=` or
 * `:`. An indented line continues the previous value, and an inline comment must follow whitespace.
 */
function readSections(
  path: string,
  text: string,
  into: Map<string, Section>,
  positions: Positions,
): void {
  if (text.includes(placeholderMark)) throw new ImportError(`${path} contains a zero byte`, path);
  let settings: Section["settings"] | undefined;
  const starts: [Section["settings"], key: string, line: number][] = [];
  let last: { readonly key: string; readonly depth: number } | undefined;
  for (const [index, raw] of text.split("\n").entries()) {
    const line = raw.replace(/(^|\s)[;#].*/, "").trim();
    if (line === "") continue;
    const depth = raw.search(/\S/);
    const title = /^\[(.+)\]/.exec(line)?.[1];
    const at = line.search(/[=:]/);
    if (settings && last && depth > last.depth) {
      settings[last.key] += `\n${line}`;
    } else if (title) {
      settings = into.get(title)?.settings ?? {};
      into.set(title, { here: dirname(path), settings });
      last = undefined;
    } else if (settings && at > 0) {
      last = { key: line.slice(0, at).trim().toLowerCase(), depth };
      settings[last.key] = line.slice(at + 1).trim();
      starts.push([settings, last.key, index + 1]);
    } else {
      throw new ImportError(
        `line ${index + 1} of ${path} is neither a [section] header nor a key=value inside a section`,
        path,
      );
    }
  }
  for (const [own, key, line] of starts) positions.set(own[key] ?? "", `line ${line} of ${path}`);
}

const expressionPattern = /%%|%\(([^()]*)\)(\d{0,2})[sdi]/g;

function expand(text: string, names: Names): string {
  for (const [all, name] of text.matchAll(expressionPattern)) {
    if (name !== undefined && typeof names[name] !== "string") {
      const hint = name.startsWith("ENV_") ? `: set ${name.slice(4)} for the import` : "";
      throw new ImportError(`${all} has no value${hint}`);
    }
  }
  return expandKnown(text, names);
}

/**
 * Expands the known expressions and leaves the others unchanged. An unknown name is harmless in a
 * setting that is ignored anyway.
 */
function expandKnown(text: string, names: Names): string {
  return text.replace(expressionPattern, (all, name: string | undefined, width: string) => {
    if (name === undefined) return "%";
    const value = names[name];
    if (value === placeholderMark) return placeholderMark + width + placeholderMark;
    if (typeof value !== "string") return all;
    return value.padStart(Number(width), width.startsWith("0") ? "0" : " ");
  });
}

/** Parses a list such as KEY="value",OTHER=value. */
function pairsOf(text: string): Variables {
  const pair = /[\s,\\]*([^\s=,\\]+)\s*=[ \t]*(?:"([^"]*)"|'([^']*)'|([^\s,"']*))/gy;
  if (/[^\s,;]/.test(text.replace(pair, ""))) {
    throw new ImportError('environment must have the form KEY="value",OTHER="value"');
  }
  const pairs = [...text.matchAll(pair)];
  return Object.fromEntries(pairs.map(([, name, ...forms]) => [name, forms.join("")]));
}

/** Maps each program that is listed in a [group:x] section to that group. */
function groupsIn(sections: ReadonlyMap<string, Section>): Map<string, string> {
  const groups = new Map<string, string>();
  for (const [title, { settings }] of sections) {
    if (!title.startsWith("group:")) continue;
    for (const program of settings.programs?.split(/[\s,]+/) ?? []) {
      groups.set(program, title.slice("group:".length).trim());
    }
  }
  return groups;
}

function isNumbered(text: string): boolean {
  return text.includes(placeholderMark);
}

function quoteNumbered(word: string): string {
  if (!isNumbered(word)) return quote(word);
  const number = (width: string) =>
    width ? `"$(printf %${width}d $process_num)"` : '"$process_num"';
  return word
    .split(placeholderMark)
    .map((part, index) => (index % 2 ? number(part) : part && quote(part)))
    .join("");
}

function asNames(variables: Names): Names {
  return Object.fromEntries(Object.entries(variables).map(([name, it]) => [`ENV_${name}`, it]));
}

function parseSeconds(text: string): number | undefined {
  return /^\d+$/.test(text) ? Number(text) * 1_000 : undefined;
}
