// Converts the apps of a pm2 ecosystem file to workers, using pm2's defaults where they differ from
// Portal's.

import { existsSync, statSync } from "node:fs";
import { availableParallelism, homedir } from "node:os";
import { basename, delimiter, dirname, extname, join, parse, resolve } from "node:path";
import { isRecord } from "../../../base/encoding/try-parse-json.ts";
import { parseDuration } from "../../../base/text/durations.ts";
import { isProgram } from "../../../io/process/spawn-checks.ts";
import {
  type AllVariables,
  agentLogNote,
  Draft,
  type Fields,
  ImportError,
  type Imported,
  listOf,
  parseBytes,
  restartLimits,
  type Source,
  type UnsupportedSettings,
  type Variables,
  variableName,
} from "./draft.ts";
import { readFileStart } from "./files.ts";
import { readPm2File } from "./pm2-file.ts";
import { runAfter, withAssignments } from "./shell-words.ts";

const interpreters: Variables = {
  ".js": "node",
  ".cjs": "node",
  ".mjs": "node",
  ".ts": "bun",
  ".tsx": "bun",
  ".sh": "bash",
  ".py": "python",
  ".rb": "ruby",
  ".php": "php",
  ".pl": "perl",
  ".coffee": "coffee",
};

/** Memory allowance for the primary process, which counts towards the instance's limit. */
const primaryBytes = 64 * 1024 * 1024;

/** Matches a command or shell script that runs JavaScript, and so can use an IPC channel. */
const usesJavaScript =
  /(^|[\s/\\;&|])(node|nodejs|bun|tsx|ts-node|babel-node|coffee)(\.exe)?(\s|$)/;

const unsupportedSettings: UnsupportedSettings = [
  [/^(ignore_watch|watch_|merge_logs|combine_logs|vizion|pmx|automation|windowsHide|force)/, null],
  [/^env_file$/, "pm2 does not read it either"],
  [/^env_/, "pass --profile NAME to use env_NAME"],
  [
    /^(time|log_date_format|log_type)$/,
    "`portal worker logs --timestamps` shows the time of each line",
  ],
  [/^(out|err|log|disable_logs)/, agentLogNote],
  [/^watch$/, "Portal does not watch files; run `portal worker restart` after a change"],
  [/^listen_timeout$/, "a process that is not ready is never treated as ready after a timeout"],
  [/^shutdown_with_message$/, "the worker receives SIGINT instead"],
];

export function importPm2(source: Source): Imported {
  const content = readPm2File(source);
  const top = isRecord(content) ? content : {};
  const apps = listOf(top.apps ?? top.pm2 ?? content).map(fieldsOf);
  const { profile } = source;
  const deployed = profile === undefined ? undefined : fieldsOf(top.deploy)[profile];
  if (profile !== undefined && !deployed && !apps.some((app) => `env_${profile}` in app)) {
    throw new ImportError(`no app has env_${profile}`);
  }
  const drafts = apps.map((app) => {
    const name = String(app.name ?? parse(String(app.script ?? app.exec ?? "app")).name);
    const suffix = app.append_env_to_name && profile ? `-${profile}` : "";
    return new Draft(name + suffix, app).fill(unsupportedSettings, (draft) => {
      draft.take("name", "append_env_to_name");
      const port = draft.take("port");
      const variables = draft.allVariables({
        name: name + suffix,
        ...fieldsOf(draft.take("env")),
        ...(port !== undefined && { PORT: port }),
        ...fieldsOf(fieldsOf(deployed).env),
        ...fieldsOf(profile && draft.take(`env_${profile}`)),
      });
      return specOf(draft, variables, source);
    });
  });
  return {
    drafts,
    notes: [
      ...(top.deploy ? ["ignored: deploy (`portal worker deploy` copies code to machines)"] : []),
      ...(top.static ? ["ignored: static (a site serves files with `site.static`)"] : []),
    ],
  };
}

function specOf(draft: Draft, { environment, assignments }: AllVariables, source: Source) {
  const directory = resolve(dirname(source.path), withHome(draft.text("cwd") ?? "."));
  const command = commandOf(draft, directory, source.env.PATH ?? "");
  if (command[0]?.includes("python")) environment.PYTHONUNBUFFERED = "1";
  draft.isStopped = draft.boolean("autostart") === false;
  const lifecycle = lifecycleOf(draft);
  const processes = processesOf(
    draft,
    command,
    { environment, assignments },
    {
      isJob: lifecycle.kind === "job",
      restarts: lifecycle.restart.policy !== "never",
      hasChannel: usesChannel(command, directory),
    },
  );
  const cluster = "cluster" in processes.run ? processes.run.cluster : undefined;
  const hasPrimary = cluster !== undefined || processes.ipc;
  const bytes = draft.parsed("max_memory_restart", parseBytes);
  const processCount = cluster?.processes ?? 1;
  if (bytes && processCount > 1)
    draft.notes.push(
      "max_memory_restart is multiplied by the number of processes and limits their total memory",
    );
  return {
    ...processes,
    ...lifecycle,
    directory,
    user: draft.text("uid", "user"),
    stdin: processCount === 1 ? ("open" as const) : undefined,
    resources: {
      memoryBytesMax: bytes ? bytes * processCount + (hasPrimary ? primaryBytes : 0) : undefined,
    },
    logs: { stderrApart: draft.has("error_file", "error", "err", "err_file", "err_log") },
    stop: {
      signal: "SIGINT" as const,
      timeoutMs: draft.duration("kill_timeout", parseMs) ?? 1_600,
      // Agents of earlier releases would signal the processes of a cluster twice.
      wholeGroup: draft.boolean("treekill") !== false && !cluster,
      message: hasPrimary && draft.boolean("shutdown_with_message") ? "shutdown" : undefined,
    },
  };
}

function commandOf(draft: Draft, directory: string, searchPath: string): string[] {
  const script = withHome(draft.text("script", "exec", "cmd", "command") ?? "");
  if (script === "") throw new ImportError("the app has no script");
  if (script === "serve")
    throw new ImportError('"serve" is a file server built into pm2, which Portal does not provide');
  const path = resolve(directory, script);
  if (script.includes(" ") && !existsSync(path)) return ["bash", "-c", script];
  const args = wordsOf(draft.take("args"));
  const flags = wordsOf(draft.take("node_args", "interpreter_args", "interpreterArgs"));
  const find = (name: string) =>
    searchPath
      .split(delimiter)
      .map((at) => join(at, name))
      .find(isProgram);
  // pm2 tries the app's directory and then the PATH. If the script is in neither on this machine,
  // its name decides: "app.js" is a file, and "python3.12" is a program.
  const isFile =
    existsSync(path) || /[/\\]/.test(script) || (/\.\D\w*$/.test(script) && !find(script));
  let interpreter = draft.text("interpreter", "exec_interpreter");
  if (interpreter?.startsWith("node@")) {
    draft.noteIgnored(interpreter, "the worker uses the node on the agent's PATH");
    interpreter = "node";
  }
  if (interpreter === undefined) {
    // A command from the PATH keeps its portable name unless a cluster has to load its file.
    const file = isFile ? path : needsFile(draft, script) && find(script);
    interpreter = interpreters[extname(script)] ?? (file && isNodeScript(file) ? "node" : "none");
    if (interpreter === "python" && !find("python")) interpreter = "python3";
    if (interpreter === "bun" && !find("bun")) interpreter = "node";
  }
  if (interpreter !== "none") {
    return [interpreter, ...flags, isFile ? script : (find(script) ?? script), ...args];
  }
  if (flags.length > 0) draft.noteIgnored("node_args", `${script} is run without an interpreter`);
  return [isFile ? path : script, ...args];
}

/** A package manager runs the app in a child process, which a cluster's ports do not reach. */
function needsFile(draft: Draft, command: string): boolean {
  return modeOf(draft).startsWith("cluster") && !/^(p?np[mx]|yarn)$/.test(command);
}

function modeOf(draft: Draft): string {
  return draft.text("exec_mode") ?? (draft.has("instances") ? "cluster" : "fork");
}

/**
 * Converts pm2's instances either to Portal instances or to cluster processes that share their
 * ports.
 */
function processesOf(
  draft: Draft,
  program: string[],
  { environment, assignments }: AllVariables,
  app: { readonly isJob: boolean; readonly restarts: boolean; readonly hasChannel: boolean },
) {
  const instances = instancesOf(draft);
  const mode = modeOf(draft);
  const numberAs = draft.text("instance_var") ?? "NODE_APP_INSTANCE";
  const counted = draft.text("increment_var");
  if (![numberAs, counted ?? "_"].every((name) => variableName.test(name))) {
    throw new ImportError("instance_var and increment_var must be valid variable names");
  }
  const isNode = /^node(js)?$/.test(basename(program[0] ?? "")) && program.length > 1 && !app.isJob;
  // A cluster of one process is useful only because it can be reloaded.
  const isCluster =
    isNode && mode.startsWith("cluster") && !counted && (instances > 1 || app.restarts);
  const sharesPorts = isCluster && instances > 1;
  const sendsReady = app.hasChannel && !app.isJob && draft.boolean("wait_ready");
  if (sharesPorts)
    draft.notes.push(`runs as one instance with ${instances} processes that share their ports`);
  else if (
    instances > 1 &&
    mode.startsWith("cluster") &&
    (draft.has("exec_mode") || app.hasChannel)
  )
    draft.notes.push(
      "runs as separate instances, which CANNOT share a port as in pm2's cluster mode",
    );
  if (sendsReady) draft.notes.push('becomes ready only after it calls process.send("ready")');
  // The primary process of a cluster replaces this with each process's index.
  environment.pm_id = "0";
  const common = {
    environment,
    // If the file does not set `instances`, the worker keeps its current count. In cluster mode,
    // `instances` sets the number of processes instead.
    count: draft.has("instances") && !sharesPorts ? instances : undefined,
    ipc: app.hasChannel && !isCluster,
    checks: sendsReady ? { ready: { probe: { message: "ready" as const } } } : {},
  };
  const command = withAssignments(assignments, program);
  if (isCluster)
    return { run: { command, cluster: { processes: instances, numberAs } }, ...common };
  if (instances === 1 && !counted) {
    return { run: { command }, ...common, environment: { ...environment, [numberAs]: "0" } };
  }
  const steps = [`export ${numberAs}=$PORTAL_SLOT pm_id=$PORTAL_SLOT`];
  if (counted) steps.push(`export ${counted}=$((${counted} + PORTAL_SLOT))`);
  return { run: runAfter(steps, command), ...common };
}

/**
 * pm2 gives every app an IPC channel. In Portal it costs a process, so only the apps get one that
 * can call `process.send`.
 */
function usesChannel([program = "", ...args]: readonly string[], directory: string): boolean {
  const isShell = /^(ba|z|da)?sh$/.test(basename(program));
  if (isShell && args[0] === "-c") return usesJavaScript.test(args[1] ?? "");
  if (usesJavaScript.test(program)) return true;
  const script = resolve(directory, isShell ? (args[0] ?? "") : program);
  if (!existsSync(script) || !statSync(script).isFile()) return false;
  const isScript = isShell || readFileStart(script).startsWith("#!");
  return isScript && usesJavaScript.test(readFileStart(script, 65_536));
}

function instancesOf(draft: Draft): number {
  const text = draft.text("instances");
  // pm2 reads any word, such as "max", as 0.
  const requested = text === undefined ? undefined : Number.parseInt(text, 10) || 0;
  if (requested === undefined || requested > 0) return requested ?? 1;
  draft.notes.push("the number of instances is based on this machine's core count");
  return Math.max(1, availableParallelism() + requested);
}

/** Converts the app's restart and cron settings. */
function lifecycleOf(draft: Draft) {
  const cron = draft.text("cron_restart", "cron")?.replace(/^0$/, "");
  const restarts = draft.boolean("autorestart") !== false;
  if (cron && !restarts) {
    const { timeZone } = Intl.DateTimeFormat().resolvedOptions();
    draft.notes.push("first runs when it is due, whereas pm2 also runs it once at the start");
    const schedule = { cron, timeZone, overlap: "replace" } as const;
    return { kind: "job", schedule, restart: { policy: "never" } } as const;
  }
  if (cron)
    draft.noteIgnored(
      "cron_restart",
      "for periodic restarts, create a job with --schedule that runs `portal worker restart`",
    );
  if (!restarts) return { restart: { policy: "never" } } as const;
  const codes = listOf(draft.take("stop_exit_codes")).map(Number);
  if (codes.some((code) => code !== 0))
    draft.noteIgnored("stop_exit_codes", "only exit code 0 counts as success");
  const backoffMs = draft.duration("exp_backoff_restart_delay", parseMs);
  const fixedMs = draft.duration("restart_delay", parseMs) || 100;
  const upMs = draft.duration("min_uptime", parseMs) ?? 1_000;
  const restart = {
    policy: codes.includes(0) ? ("on-failure" as const) : undefined,
    minDelayMs: backoffMs || fixedMs,
    ...restartLimits(draft.number("max_restarts") ?? 16, upMs, backoffMs ? 15_000 : fixedMs),
  };
  return { restart };
}

/**
 * Splits arguments as pm2 does. It removes quotes only around whole words, so the quotes in
 * --name="a b" reach the program. It drops empty words.
 */
function wordsOf(value: unknown): string[] {
  if (typeof value !== "string") return listOf(value).map(String);
  const words = value.matchAll(/(["'])(.*?)\1|[^\s"'=]+=(["']).*?\3|\S+/g);
  return [...words].map(([word, , inner]) => inner ?? word).filter((word) => word.trim() !== "");
}

/**
 * Returns whether a file without a known extension, such as Express's bin/www, is a Node.js script.
 */
function isNodeScript(path: string): boolean {
  return existsSync(path) && (!isProgram(path) || /^#!.*\bnode\b/.test(readFileStart(path)));
}

function parseMs(text: string): number | undefined {
  return /^\d+$/.test(text) ? Number(text) : parseDuration(text);
}

function withHome(path: string): string {
  return path.replace(/^~(?=\/|$)/, homedir);
}

function fieldsOf(value: unknown): Fields {
  return isRecord(value) ? value : {};
}
