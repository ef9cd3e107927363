// Parses systemd unit files: settings, drop-ins, specifiers, command lines, time spans and calendar
// expressions. See systemd.syntax(7), systemd.unit(5) and systemd.time(7).

import { homedir, hostname, userInfo } from "node:os";
import { basename, dirname } from "node:path";
import { ImportError, type Positions, type Variables } from "./draft.ts";
import { matchFiles, readText } from "./files.ts";
import { splitCommand } from "./shell-words.ts";

const maxNotes = 20;

/** Matches the settings whose values accumulate. For every other setting, the last value wins. */
const listSettings = /^(Exec|Environment|OnCalendar$|(After|Requires|Wants|BindsTo)$)/;

/** Matches the imported settings that are valid only in [Unit]. */
const unitSettings = /^(After|Requires|Wants|BindsTo|StartLimitIntervalSec)$/;
/** Matches the imported settings that are valid only in [Service]. */
const serviceSettings =
  /^(Exec|Environment|Restart|Kill|Timeout|Limit|Memory|CPU|Root|(Type|User|DynamicUser|WorkingDirectory|UMask|Nice)$)/;

/** Whether the unit belongs to a user's service manager, which has other defaults. */
export function isUserUnit(path: string): boolean {
  return /[\\/]systemd[\\/]user$/.test(dirname(path));
}

/**
 * Returns the template of an instance unit. For example, "web@8080.service" is defined by
 * "web@.service".
 */
export function templateOf(path: string): string {
  return path.replace(/@[^@/]+(\.\w+)$/, "@$1");
}

/**
 * Returns the settings of a unit and its drop-ins. Sections are merged. systemd ignores a setting
 * in the wrong section, so such a setting gets a name like "User in [Install]". systemd also
 * ignores malformed lines, and `notes` lists the first of them.
 */
export function readUnit(path: string, text: string) {
  // `systemctl edit` keeps the drop-ins for a packaged unit in /etc.
  const edited = path.replace(/(\/usr(\/local)?)?\/lib(?=\/systemd\/\w+\/[^/]+$)/, "/etc");
  const folders = [path, edited]
    .flatMap((unit) => [templateOf(unit), unit])
    .map((unit) => `${unit}.d/*.conf`);
  const dropIns = new Map(folders.flatMap(matchFiles).map((file) => [basename(file), file]));
  const lines = [
    ...logicalLines(path, text),
    ...[...dropIns].sort().flatMap(([, file]) => [...logicalLines(file, readText(file) ?? "")]),
  ];
  const settings: Record<string, string | string[]> = {};
  const positions: Positions = new Map();
  const notes: string[] = [];
  let section = "Service";
  for (const { line, position } of lines) {
    const [found, header, name = "", rawValue = ""] =
      /^[ \t]*(?:\[([\w -]+)\]|([A-Za-z][\w-]*)[ \t]*=(.*))/.exec(line) ?? [];
    if (!found && notes.length < maxNotes)
      notes.push(`ignored: ${position} (expected [Section] or Name=value)`);
    section = header ?? section;
    if (!name) continue;
    const isMisplaced = unitSettings.test(name)
      ? !/^Unit$/i.test(section)
      : serviceSettings.test(name) && !/^Service$/i.test(section);
    const key = isMisplaced ? `${name} in [${section}]` : name;
    const value = rawValue.trim();
    positions.set(value, position);
    const before = settings[key];
    if (value === "") delete settings[key];
    else if (Array.isArray(before)) before.push(value);
    else settings[key] = listSettings.test(key) ? [value] : value;
  }
  return { settings, positions, notes };
}

/** Joins continued lines, and skips blank lines and comments. */
function* logicalLines(path: string, text: string) {
  let [line, first] = ["", 0];
  for (const [index, part] of `${text}\n`.split("\n").entries()) {
    if (/^[ \t]*[#;]/.test(part)) continue;
    if (line === "") first = index + 1;
    const joined = part.replace(/(?<!\\)\\[ \t]*$/, " ");
    line += joined;
    if (joined !== part) continue;
    if (line.trim() !== "") yield { line, position: `line ${first} of ${path}` };
    line = "";
  }
}

/**
 * Expands specifiers such as `%i` as the service manager does. User specifiers refer to the user who
 * runs the import.
 */
export function withSpecifiers(text: string, path: string): string {
  const full = basename(path);
  const name = full.replace(/\.\w+$/, "");
  const [prefix = "", instance = ""] = name.split("@");
  const known: Variables = {
    "%": "%",
    n: full,
    N: name,
    p: prefix,
    i: instance,
    H: hostname(),
    l: hostname().replace(/\..*/, ""),
    j: prefix.replace(/.*-/, ""),
    y: path,
    Y: dirname(path),
    I: unescaped(instance.replaceAll("-", "/")),
    U: String(process.getuid?.()),
    T: "/tmp",
    t: "/run",
    S: "/var/lib",
    C: "/var/cache",
    L: "/var/log",
    E: "/etc",
    V: "/var/tmp",
    f: `/${unescaped((instance || prefix).replaceAll("-", "/"))}`,
    ...(isUserUnit(path) && userDirectories()),
  };
  return text.replace(/%([%A-Za-z])/g, (all, letter: string) => {
    const value = letter === "u" || letter === "h" ? accountDetail(letter) : known[letter];
    if (value === undefined) throw new ImportError(`the specifier ${all} is not supported`);
    return value;
  });
}

function userDirectories(): Variables {
  const home = accountDetail("h");
  return {
    t: `/run/user/${process.getuid?.()}`,
    S: `${home}/.local/state`,
    C: `${home}/.cache`,
    L: `${home}/.local/state/log`,
    E: `${home}/.config`,
  };
}

function accountDetail(letter: "u" | "h"): string {
  try {
    return letter === "u" ? userInfo().username : homedir();
  } catch {
    throw new ImportError(`cannot expand %${letter}: the current user has no passwd entry`);
  }
}

export function unitWords(line: string): string[] {
  return splitCommand(line, unescaped);
}

/**
 * Splits an Exec line into commands, which are separated by a standalone semicolon. Only a
 * standalone `\;` is an escape, so `sh -c "find -exec rm {} \;"` keeps its backslash.
 */
export function unitCommands(line: string): string[][] {
  const tokenPattern = /"(?:[^"\\]|\\.)*"|'(?:[^'\\]|\\.)*'|\\.|\s\\?;(?=\s|$)/g;
  const replacements: Variables = { ";": "\n", "\\;": " ';'" };
  const lines = line
    .replace(tokenPattern, (token) => (/^\s/.test(token) && replacements[token.trim()]) || token)
    .split("\n");
  return lines.map(unitWords).filter((words) => words.length > 0);
}

const letters: Variables = {
  a: "\x07",
  b: "\b",
  f: "\f",
  n: "\n",
  r: "\r",
  s: " ",
  t: "\t",
  v: "\v",
};

function unescaped(text: string): string {
  const escapes = /((?:\\x[\da-fA-F]{2})+)|\\(?:u([\da-fA-F]{4})|([0-7]{3})|([abfnrstv\\"']))/g;
  return text.replace(escapes, (_, bytes?: string, unit?: string, octal?: string, letter = "") => {
    if (bytes) return Buffer.from(bytes.replaceAll("\\x", ""), "hex").toString();
    if (unit) return String.fromCharCode(Number.parseInt(unit, 16));
    return octal ? String.fromCharCode(Number.parseInt(octal, 8)) : (letters[letter] ?? letter);
  });
}

const unitsMs: readonly (readonly [RegExp, number])[] = [
  [/^[uµ]s(ec)?$/, 0.001],
  [/^ms(ec)?$/, 1],
  [/^(s|sec|seconds?|)$/, 1_000],
  [/^(m|min|minutes?)$/, 60_000],
  [/^(h|hr|hours?)$/, 3_600_000],
  [/^(d|days?)$/, 86_400_000],
  [/^(w|weeks?)$/, 604_800_000],
];

/** Parses a time span such as "1min 30s", "90" or "infinity". */
export function parseSpanMs(text: string): number | undefined {
  if (text === "infinity") return Number.POSITIVE_INFINITY;
  let total = 0;
  const rest = text.replace(/(\d+(?:\.\d+)?)\s*([a-zµ]*)\s*/gy, (_, amount, unit) => {
    total += Number(amount) * (unitsMs.find(([like]) => like.test(unit))?.[1] ?? Number.NaN);
    return "";
  });
  return rest === "" && !Number.isNaN(total) ? total : undefined;
}

const shorthands = new Map(
  Object.entries({
    minutely: "*:*",
    hourly: "*:0",
    daily: "0:0",
    weekly: "Mon",
    monthly: "*-1",
    quarterly: "1,4,7,10-1",
    semiannually: "1,7-1",
    yearly: "1-1",
    annually: "1-1",
  }),
);

/**
 * Converts an OnCalendar expression to a cron schedule. Returns undefined if cron cannot express
 * it.
 */
export function parseCalendar(text: string): { cron: string; timeZone: string } | undefined {
  let { timeZone } = Intl.DateTimeFormat().resolvedOptions();
  let [days, date, time] = ["*", ["*", "*"], ["0", "0"]];
  for (const word of text.split(/\s+/).map((it) => shorthands.get(it.toLowerCase()) ?? it)) {
    if (/^(UTC$|[A-Za-z]+\/)/.test(word)) timeZone = word;
    else if (/^[a-z,.]+$/i.test(word)) days = word.replace(/([a-z]{3})[a-z]*/gi, "$1");
    else if (/^[\d*,./]+(:[\d*,./]+){1,2}$/.test(word)) time = word.split(":");
    else if (/^(\*-)?[\d*,./]+-[\d*,./]+$/.test(word)) date = word.split("-").slice(-2);
    else return undefined;
  }
  // If both a weekday and a day of the month are set, systemd requires both to match, but cron
  // requires only one.
  if (days !== "*" && date[1] !== "*") return undefined;
  const lasts = [59, 59, 23, 31, 12];
  const fields = [time[2] ?? "0", time[1], time[0], date[1], date[0], days].map((field = "", at) =>
    field
      .replace(/\b0(?=\d)/g, "")
      .replace(/(^|,)(\d+)\//g, `$1$2-${lasts[at]}/`)
      .replaceAll("..", "-"),
  );
  return { cron: fields.join(" ").replace(/^0 /, ""), timeZone };
}
