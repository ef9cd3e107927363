// Converts a systemd service to a worker, with the defaults from systemd.service(5),
// systemd.exec(5) and systemd.kill(5). A timer with the same name in the same directory becomes the
// worker's schedule.

import { existsSync } from "node:fs";
import { totalmem } from "node:os";
import { basename, dirname, resolve } from "node:path";
import { isProgram } from "../../../io/process/spawn-checks.ts";
import {
  agentLogNote,
  Draft,
  ImportError,
  type Imported,
  listOf,
  parseBytes,
  type Source,
  type UnsupportedSettings,
  type Variables,
  workerName,
} from "./draft.ts";
import { parseSystemdEnvFile } from "./env-file.ts";
import { matchFiles, readBytes, readText } from "./files.ts";
import { joinCommand, quote, runAfter, splitCommand } from "./shell-words.ts";
import {
  isUserUnit,
  parseCalendar,
  parseSpanMs,
  readUnit,
  templateOf,
  unitCommands,
  unitWords,
  withSpecifiers,
} from "./systemd-unit.ts";

const unsupportedSettings: UnsupportedSettings = [
  [/ in \[/, "systemd ignores a setting in the wrong section too"],
  [/^(Description|Documentation|WantedBy|RequiredBy|Alias|Also|PIDFile|RemainAfterExit)$/, null],
  [/^(Standard(Output|Error)|Syslog)/, agentLogNote],
  [/^(Supplementary)?Groups?$/, "the worker runs with its user's primary group"],
  [/^(Runtime|State|Cache|Logs|Configuration)Directory/, "create the directory yourself"],
  [/^ExecReload$/, "send a signal with `portal worker signal`"],
  [/^ExecStop$/, "the worker is stopped with a signal"],
  [/^(Condition|Assert)/, "the worker runs regardless of this condition"],
  [
    /^(Protect|Private|Restrict|SystemCall|NoNew|Capability|Read(Only|Write)|Inaccessible|MemoryDeny|Lock|Device|IPAddress)/,
    "the worker runs WITHOUT this protection",
  ],
];

/** systemd looks programs up here, whatever PATH the unit sets. It is also the default PATH. */
const systemPath = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";
const maxTimeLimitMs = 21 * 86_400_000;
const restartValues = /^(no|always|on-(success|failure|abnormal|abort|watchdog))$/;

export function importSystemd({ path, text }: Source): Imported {
  if (/\.timer$/i.test(path))
    throw new ImportError("import the .service file instead; its timer is read automatically");
  const name = basename(path).replace(/\.service$/i, "");
  if (name.endsWith("@")) {
    throw new ImportError(`the unit is a template; name an instance, such as ${name}one.service`);
  }
  const { settings, positions, notes } = readUnit(path, text);
  const draft = new Draft(name, settings, positions);
  draft.ignoresInvalid = true;
  return { drafts: [draft.fill(unsupportedSettings, () => specOf(draft, path))], notes };
}

function specOf(draft: Draft, path: string) {
  const type = draft.text("Type") ?? "simple";
  if (type === "forking") {
    throw new ImportError(
      "Type=forking is not supported; change ExecStart to keep the program in the foreground, and set Type=simple",
    );
  }
  if (draft.take("RootDirectory", "RootImage")) {
    throw new ImportError("RootDirectory and RootImage are not supported");
  }
  if (/^(notify|dbus)/.test(type))
    draft.noteIgnored(`Type=${type}`, "the worker counts as ready after one second");
  const socket = path.replace(/(@[^@/]*)?(\.service)?$/i, ".socket");
  if (existsSync(socket))
    draft.noteIgnored(basename(socket), "the program must open its sockets itself");
  const environment = environmentOf(draft, path);
  const user = userOf(draft, path);
  const schedule = scheduleOf(draft, path);
  const directory = withSpecifiers(
    draft.text("WorkingDirectory") ?? (isUserUnit(path) ? "%h" : "/"),
    path,
  );
  // The home directory ("~") and an optional directory ("-") can be resolved only on the machine
  // that runs the worker.
  const isResolvedAtStart = /^[-~]/.test(directory);
  const enter = `cd ${directory.replace(/^-?(~\/?)?(.*)/s, (_, home, rest) => (home ? "~/" : "") + quote(rest))}`;
  const bothMs = draft.duration("TimeoutSec", parseLimitMs);
  return {
    kind: type === "oneshot" || schedule ? ("job" as const) : undefined,
    run: runOf(
      draft,
      path,
      { ...variablesFor(user), ...environment },
      isResolvedAtStart ? [enter] : [],
    ),
    schedule,
    timeLimitMs: type === "oneshot" ? timeLimitOf(draft) : undefined,
    directory: isResolvedAtStart ? "/" : directory,
    user,
    environment,
    dependsOn: unitsBefore(draft),
    resources: resourcesOf(draft),
    restart: restartOf(draft),
    stop: {
      ...draft.stop(
        "KillSignal",
        draft.duration("TimeoutStopSec", parseLimitMs) ?? bothMs ?? 90_000,
      ),
      wholeGroup: signalsAll(draft),
    },
  };
}

/** A oneshot service counts as starting until it exits, so its start timeout limits the run. */
function timeLimitOf(draft: Draft): number | undefined {
  const ms =
    draft.parsed("TimeoutStartSec", parseLimitMs) ?? draft.parsed("TimeoutSec", parseLimitMs);
  return ms !== undefined && Number.isFinite(ms)
    ? Math.min(Math.ceil(ms), maxTimeLimitMs)
    : undefined;
}

function runOf(draft: Draft, path: string, environment: Variables, steps: string[]) {
  const locate = (program: string) => {
    if (program.includes("/") || environment.PATH === systemPath) return program;
    return (
      systemPath
        .split(":")
        .map((folder) => `${folder}/${program}`)
        .find(isProgram) ?? program
    );
  };
  const commands = (setting: string) =>
    linesOf(draft, setting)
      .flatMap((line) => draft.located(line, unitCommands))
      .map((words) => {
        const [first = "", ...rest] = words.map((word) => withSpecifiers(word, path));
        const prefix = /^[-@:+!]*/.exec(first)?.[0] ?? "";
        if (/[@+!]/.test(prefix))
          draft.noteIgnored(`"${prefix}" of ${setting}`, "the command runs without the prefix");
        const rawArgs = rest.slice(prefix.includes("@") ? 1 : 0);
        const args = prefix.includes(":")
          ? rawArgs
          : rawArgs.flatMap((it) => substituted(it, environment, draft));
        return {
          words: [locate(first.slice(prefix.length)), ...args],
          mayFail: prefix.includes("-"),
        };
      });
  const starts = commands("ExecStart");
  const main = starts.pop();
  if (!main) throw new ImportError("the unit has no ExecStart (setting names are case-sensitive)");
  const umask = draft.text("UMask");
  if (umask) steps.push(`umask ${quote(umask)}`);
  const files = draft.text("LimitNOFILE")?.split(":")[0];
  // If the limit exceeds the agent's hard limit, fall back to the hard limit.
  if (files) steps.push(`ulimit -n ${quote(files)} 2>/dev/null || ulimit -n "$(ulimit -Hn)"`);
  for (const { words } of commands("ExecCondition")) steps.push(`${joinCommand(words)} || exit 0`);
  for (const { words, mayFail } of [...commands("ExecStartPre"), ...starts]) {
    steps.push(`${joinCommand(words)}${mayFail ? "" : " || exit"}`);
  }
  const nice = draft.number("Nice");
  const words = nice ? [locate("nice"), "-n", String(nice), ...main.words] : main.words;
  if (main.mayFail && draft.text("Type") === "oneshot")
    return { shell: [...steps, `${joinCommand(words)} || true`].join("; ") };
  if (main.mayFail && draft.text("Restart") !== "always")
    draft.noteIgnored('"-" of ExecStart', "an exit code other than 0 counts as a failure");
  return runAfter(steps, words);
}

/**
 * Substitutes variables in one word. A standalone `$NAME` is split into words, whereas the braced
 * form always stays within its word.
 */
function substituted(word: string, environment: Variables, draft: Draft): string[] {
  const lookUp = (name: string) => {
    if (Object.hasOwn(environment, name)) return environment[name] ?? "";
    draft.notes.push(`$${name} is not set in the unit, so it is empty in the command`);
    return "";
  };
  if (/^\$\w+$/.test(word)) return splitCommand(lookUp(word.slice(1)));
  return [word.replace(/\$\$|\$\{(\w+)\}/g, (_, name?: string) => (name ? lookUp(name) : "$"))];
}

/** Returns the variables that systemd sets itself, for substitution in commands. */
function variablesFor(user: string | undefined): Variables {
  if (user === undefined) return { PATH: systemPath };
  const accounts = readBytes("/etc/passwd")?.toString().split("\n") ?? [];
  const account = accounts
    .map((line) => line.split(":"))
    .find(([name, , id]) => [name, id].includes(user));
  const [name = user, , , , , home] = account ?? [];
  return { PATH: systemPath, USER: name, LOGNAME: name, ...(home && { HOME: home }) };
}

function environmentOf(draft: Draft, path: string): Variables {
  const variables: Record<string, string> = {};
  for (const word of wordsOf(draft, "Environment")) {
    const at = word.indexOf("=");
    if (at > 0) variables[word.slice(0, at)] = withSpecifiers(word.slice(at + 1), path);
    else draft.noteIgnored("an entry in Environment", "expected NAME=value");
  }
  for (const line of linesOf(draft, "EnvironmentFile")) {
    const pattern = resolve(dirname(path), withSpecifiers(line.replace(/^-/, ""), path));
    const texts = matchFiles(pattern).flatMap((file) => readText(file) ?? []);
    if (texts.length > 0)
      draft.notes.push(
        `${pattern} was read during the import and will not be reread at each start`,
      );
    else if (!line.startsWith("-"))
      throw new ImportError(`the EnvironmentFile ${pattern} does not exist`);
    for (const [name, value] of texts.flatMap((text) =>
      Object.entries(parseSystemdEnvFile(text)),
    )) {
      if (/(^|\s)#(\s|$)|\S# /.test(value)) {
        draft.notes.push(
          `the value of ${name} includes a "#", because systemd has no inline comments`,
        );
      }
      variables[name] = value;
    }
  }
  return draft.variables(variables);
}

function scheduleOf(draft: Draft, service: string) {
  const path = service.replace(/(\.service)?$/i, ".timer");
  const text = readText(path) ?? readText(templateOf(path));
  if (text === undefined) return undefined;
  const { settings, notes } = readUnit(path, text);
  for (const note of notes) draft.notes.push(note);
  const { OnCalendar, ...others } = settings;
  const [calendar, ...more] = listOf(OnCalendar).map(String);
  const schedule = calendar && more.length === 0 ? parseCalendar(calendar) : undefined;
  if (!schedule) {
    draft.isStopped = true;
    draft.noteIgnored(
      basename(path),
      "it cannot be expressed as a cron schedule; set one with `portal worker set --schedule`",
    );
    return undefined;
  }
  const left = Object.keys(others).filter((key) => /^(On|Randomized|Persistent|Unit)/.test(key));
  if (left.length > 0)
    draft.noteIgnored(left.join(", "), "OnCalendar is the only supported timer setting");
  return schedule;
}

function userOf(draft: Draft, path: string): string | undefined {
  const user = draft.text("User");
  if (!draft.boolean("DynamicUser")) return user && withSpecifiers(user, path);
  draft.noteIgnored("DynamicUser", 'the worker runs as the user "nobody"');
  return "nobody";
}

/** Returns the workers that this one must wait for. Only After= implies an order. */
function unitsBefore(draft: Draft): string[] {
  const services = (setting: string) =>
    wordsOf(draft, setting).filter((unit) => !unit.endsWith(".target"));
  const after = services("After");
  const others = ["Requires", "Wants", "BindsTo"]
    .flatMap(services)
    .filter((it) => !after.includes(it));
  if (others.length > 0)
    draft.noteIgnored(others.join(", "), "Portal does not start other units automatically");
  return after.map((unit) => workerName(unit.replace(/\.service$/, "")));
}

function resourcesOf(draft: Draft) {
  const share = (text: string) =>
    /^\d+(\.\d+)?%$/.test(text) ? Number.parseFloat(text) / 100 : undefined;
  const bytes = (text: string) => {
    const part = text === "infinity" ? 0 : share(text);
    return part === undefined ? parseBytes(text) : Math.round(part * totalmem());
  };
  return {
    cpuMax: draft.parsed("CPUQuota", share),
    memoryBytesMax:
      draft.parsed("MemoryMax", bytes) || draft.parsed("MemoryLimit", bytes) || undefined,
  };
}

function restartOf(draft: Draft) {
  const when = draft.parsed("Restart", (text) => restartValues.exec(text)?.[0]) ?? "no";
  if (when === "no") return { policy: "never" } as const;
  const policy = when === "always" || when === "on-success" ? "always" : "on-failure";
  if (policy !== when) draft.noteIgnored(`Restart=${when}`, `the policy ${policy} is used instead`);
  const minDelayMs = draft.duration("RestartSec", parseSpanMs) ?? 100;
  const windowMs =
    draft.duration("StartLimitIntervalSec", parseSpanMs) ??
    draft.duration("StartLimitInterval", parseSpanMs) ??
    10_000;
  // A burst of 0 turns the limit off.
  const attempts = (draft.number("StartLimitBurst") ?? 5) || 1_000_000;
  const maxDelayMs = draft.duration("RestartMaxDelaySec", parseSpanMs) ?? minDelayMs;
  return { policy, attempts, windowMs, minDelayMs, maxDelayMs } as const;
}

function signalsAll(draft: Draft): boolean {
  const mode = draft.text("KillMode") ?? "control-group";
  if (/^(process|none)$/.test(mode))
    draft.noteIgnored(`KillMode=${mode}`, "child processes are stopped with the worker");
  return mode === "control-group";
}

/** Parses a timeout, where 0 means no limit. */
function parseLimitMs(text: string): number | undefined {
  const ms = parseSpanMs(text);
  return ms === 0 ? Number.POSITIVE_INFINITY : ms;
}

function wordsOf(draft: Draft, setting: string): string[] {
  return linesOf(draft, setting).flatMap((line) => draft.located(line, unitWords));
}

function linesOf(draft: Draft, setting: string): string[] {
  return listOf(draft.take(setting)).map(String);
}
