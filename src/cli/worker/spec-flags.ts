// Defines the flags of `portal worker create` and `portal worker set`, and converts them to a
// specification. Fields that have no flag can be set in a file for `portal worker apply`.

import { domainToASCII } from "node:url";
import { type Command, Option } from "commander";
import { UsageError } from "../../base/operation-error.ts";
import { parseAddress } from "../../base/text/address.ts";
import { resolveKeepingLinks } from "../../io/disk/directory-access.ts";
import type { CreateRequest } from "../../scheduler/commands/api/worker-requests.ts";
import type { WorkerSpec, WorkerSpecInput } from "../../scheduler/shared/model/worker-spec.ts";
import { parseDurationMs, sizeOption } from "../text/parse-number.ts";

type Pairs = Readonly<Record<string, string>>;

export interface SpecFlags {
  readonly count?: number;
  readonly module?: boolean;
  readonly threads?: number;
  readonly shell?: boolean;
  readonly job?: boolean;
  readonly schedule?: string;
  readonly timeZone?: string;
  readonly overlap?: "skip" | "allow" | "replace";
  readonly timeLimit?: number;
  readonly cwd?: string;
  readonly keep?: readonly string[];
  readonly discard?: readonly string[];
  readonly assets?: readonly string[];
  readonly runAs?: string;
  readonly build?: string;
  readonly release?: string;
  readonly env?: Pairs;
  readonly envFile?: readonly string[];
  readonly secret?: Pairs;
  readonly config?: Pairs;
  readonly label?: Pairs;
  readonly cpu?: number;
  readonly cpuMax?: number;
  readonly memory?: number;
  readonly memoryMax?: number;
  readonly apart?: boolean;
  readonly dependsOn?: readonly string[];
  readonly priority?: number;
  readonly restart?: "always" | "on-failure" | "never";
  readonly port?: { readonly host?: string; readonly port: number };
  readonly domain?: readonly string[];
  readonly site?: boolean;
  readonly assignPorts?: readonly string[];
  readonly publish?: readonly string[];
  readonly drainTimeout?: number;
  readonly check?: string;
  readonly checkHeader?: Pairs;
  readonly checkStatus?: number;
  readonly rollBackWindow?: number;
  readonly readyHttp?: string;
  readonly readyTcp?: string;
  readonly readyMessage?: boolean;
  readonly liveHttp?: string;
  readonly stopTimeout?: number;
  readonly stopWholeGroup?: boolean;
  readonly stderrApart?: boolean;
  readonly update?: "stop-first" | "start-first";
  readonly maxParallel?: number;
}

/** Requires an entry for every field of `Group`, so that a new field does not compile until it has a flag or `noFlag`. */
type EveryField<Group> = Readonly<Record<keyof NonNullable<Group>, unknown>>;

/** Marks a field that has no flag. It can be set in a worker file, or with `portal worker set NAME field=value`. */
const noFlag = undefined;

type Parse = (text: string, before?: never) => unknown;

export function addSpecFlags(command: Command): Command {
  const add = (flags: string, help: string, parse?: Parse) => {
    const option = new Option(flags, help);
    command.addOption(parse ? option.argParser(parse as never) : option);
  };
  const choice = (flags: string, help: string, choices: readonly string[]) =>
    command.addOption(new Option(flags, help).choices(choices));
  add("-n, --count <number>", "number of instances (default: 1)", whole("count"));
  add("--module", "run the command as a Node.js module in threads");
  add("--threads <number>", "threads per instance, with --module", whole("threads"));
  add("--shell", "run the command as a shell command line");
  add("--job", "run to completion instead of continuously");
  add("--schedule <cron>", 'run as a job on a cron schedule, e.g. "*/5 * * * *"');
  add("--time-zone <name>", "time zone for --schedule, e.g. Europe/Berlin (default: UTC)");
  choice("--overlap <policy>", "what to do if the previous run is still active", [
    "skip",
    "allow",
    "replace",
  ]);
  add(
    "--time-limit <duration>",
    "stop a job or scheduled run after this time, and count it as failed",
    duration("time-limit"),
  );
  add(
    "--cwd <directory>",
    "working directory (default: the current directory, if the cluster is local)",
  );
  add("--run-as <user>", "user to run as; requires an agent that runs as root");
  add(
    "-e, --env <name=value>",
    "set an environment variable; without =value, copy it from the current environment",
    pairs("env"),
  );
  add(
    "--env-file <file>",
    "read environment variables from a file of NAME=value lines, once",
    (file, before?: string[]) => [...(before ?? []), file],
  );
  add(
    "--secret <name=key>",
    "set a variable to the value of a key, without revealing it",
    pairs("secret"),
  );
  add(
    "--config <name=key>",
    "set a variable to the value of a key, and notify the worker when it changes",
    pairs("config"),
  );
  add("-l, --label <name=value>", "run only on agents with this label", pairs("label"));
  add("--cpu <cores>", "cores to reserve for each instance, e.g. 0.5", number("cpu"));
  add("--cpu-max <cores>", "CPU limit; an instance is throttled above it", number("cpu-max"));
  add("--memory <size>", "memory to reserve for each instance, e.g. 256MiB", sizeOption("memory"));
  add(
    "--memory-max <size>",
    "memory limit; an instance is restarted above it",
    sizeOption("memory-max"),
  );
  add("--apart", "run at most one instance on each machine");
  add("--depends-on <names>", "start only after these workers are ready or done", list);
  add("--priority <number>", "workers with a higher priority are placed first", whole("priority"));
  choice("--restart <policy>", "when to restart an instance that exits", [
    "always",
    "on-failure",
    "never",
  ]);
  add("--keep <paths>", "keep these directories and SQLite databases across deploys", list);
  add("--discard <patterns>", "let a deploy leave these written files behind", list);
  add("--assets <directories>", "serve the previous version's files in these for a day", list);
  addCommandFlags(add);
  addPortFlags(add);
  addHealthFlags(add);
  add("--ready-http <url>", "mark an instance as ready when this URL responds");
  add("--ready-tcp <host:port>", "mark an instance as ready when this address accepts connections");
  add("--ready-message", "mark an instance as ready when it reports so through portal-kv/worker");
  add("--live-http <url>", "restart an instance when this URL stops responding");
  add(
    "--stop-timeout <duration>",
    "time to wait after the stop signal before killing an instance",
    duration("stop-timeout"),
  );
  add("--stop-whole-group", "also send the stop signal to child processes");
  add("--stderr-apart", "write standard error to a separate log");
  choice("--update <order>", "order in which an update replaces instances", [
    "stop-first",
    "start-first",
  ]);
  add(
    "--max-parallel <number>",
    "number of instances that an update replaces at a time",
    whole("max-parallel"),
  );
  return command;
}

function addCommandFlags(add: (flags: string, help: string) => void): void {
  add("--build <command>", "shell command that builds new code on each agent, e.g. 'npm ci'");
  add("--release <command>", "shell command to run once before new code starts, e.g. a migration");
}

function addPortFlags(add: (flags: string, help: string, parse?: Parse) => void): void {
  add(
    "--port <[host:]port>",
    "stable address that forwards to the $PORT of the ready instances (default host: 127.0.0.1)",
    stableAddress,
  );
  add(
    "--domain <name>",
    "serve this domain with HTTPS, or http://NAME without; repeatable",
    domains,
  );
  add("--site", "serve --port as HTTP, with forwarding headers and sticky sessions");
  add("--assign-ports <names>", "give each instance free ports, as $PORT and $PORT_<NAME>", list);
  add("--publish <targets>", "list the ready instances for grpc, registry or traefik", list);
  add(
    "--drain-timeout <duration>",
    "time to wait for an instance's connections before the stop signal (default: 10s)",
    duration("drain-timeout"),
  );
  add("--check <path>", "mark an instance as ready when this path responds on its $PORT");
}

function addHealthFlags(add: (flags: string, help: string, parse?: Parse) => void): void {
  add("--check-header <name=value>", "send this header with HTTP checks", pairs("check-header"));
  add(
    "--check-status <status>",
    "status that HTTP checks require (default: 200 to 399)",
    whole("check-status"),
  );
  add(
    "--roll-back-window <duration>",
    "roll back if instances keep crashing within this time after an update",
    duration("roll-back-window"),
  );
}

/**
 * Builds the request for `portal worker create`. If `isLocal` is set, the cluster is on this
 * machine, so the working directory defaults to the current one.
 */
export function requestOfFlags(
  name: string,
  words: readonly string[],
  flags: SpecFlags,
  env: Readonly<Record<string, string | undefined>>,
  isLocal: boolean,
): CreateRequest {
  const here = isLocal && { cwd: "." };
  const settings = settingsOfFlags(name, { ...here, ...flags }, env);
  return { name, run: runOf(words, flags), ...(flags.site && { site: {} }), ...settings };
}

/** Returns only the fields of the specification that the flags set. */
export function settingsOfFlags(
  name: string,
  flags: SpecFlags,
  env: Readonly<Record<string, string | undefined>>,
): object {
  const { readyHttp = flags.check, readyTcp, readyMessage, liveHttp, schedule, apart } = flags;
  const httpOptions = httpOptionsOf(flags);
  const ready = readyHttp
    ? { http: readyHttp, ...httpOptions }
    : readyTcp
      ? { tcp: readyTcp }
      : readyMessage && { message: "ready" as const };
  const request: EveryField<Omit<WorkerSpec, "name" | "run">> = {
    kind: flags.job || schedule !== undefined ? "job" : undefined,
    count: flags.count,
    schedule:
      schedule &&
      group<"schedule">({
        cron: schedule,
        timeZone: flags.timeZone,
        overlap: flags.overlap,
        makeUpMs: noFlag,
      }),
    timeLimitMs: flags.timeLimit,
    artifact: noFlag,
    directory: flags.cwd && resolveKeepingLinks(flags.cwd, env.PWD),
    buildCommand: flags.build,
    buildTimeoutMs: noFlag,
    releaseCommand: flags.release,
    releaseTimeoutMs: noFlag,
    backupCommand: noFlag,
    dumpCommand: noFlag,
    user: flags.runAs,
    keep: flags.keep,
    discard: flags.discard,
    assets: flags.assets,
    dataOf: noFlag,
    isolated: noFlag,
    stdin: noFlag,
    ipc: noFlag,
    environment: flags.env && withInheritedValues(flags.env, env),
    secrets: flags.secret,
    configuration: flags.config,
    ports: flags.assignPorts,
    expose: group<"expose">({ port: flags.port?.port, host: flags.port?.host, to: noFlag }),
    site: group<"site">({
      domains: flags.domain,
      sticky: noFlag,
      redirects: noFlag,
      compress: noFlag,
      static: noFlag,
      fallback: noFlag,
      trustedProxies: noFlag,
      responseTimeoutMs: noFlag,
      streamRequests: noFlag,
    }),
    publish: group<"publish">({ to: flags.publish, name: noFlag, port: noFlag, metadata: noFlag }),
    resources: group<"resources">({
      cpu: flags.cpu,
      cpuMax: flags.cpuMax,
      memoryBytes: flags.memory,
      memoryBytesMax: flags.memoryMax,
    }),
    placement: group<"placement">({
      labels: flags.label,
      strategy: noFlag,
      apartFrom: apart ? [name] : undefined,
    }),
    dependsOn: flags.dependsOn,
    priority: flags.priority,
    restart: group<"restart">({
      policy: flags.restart,
      attempts: noFlag,
      windowMs: noFlag,
      minDelayMs: noFlag,
      maxDelayMs: noFlag,
    }),
    checks: group<"checks">({
      start: noFlag,
      startTimeoutMs: noFlag,
      ready: ready && { probe: ready },
      live: liveHttp && { probe: { http: liveHttp, ...httpOptions } },
    }),
    stop: group<"stop">({
      signal: noFlag,
      timeoutMs: flags.stopTimeout,
      wholeGroup: flags.stopWholeGroup,
      drainMs: flags.drainTimeout,
      message: noFlag,
    }),
    logs: group<"logs">({
      maxBytes: noFlag,
      files: noFlag,
      stderrApart: flags.stderrApart,
      localOnly: noFlag,
    }),
    update: group<"update">({
      order: flags.update,
      maxParallel: flags.maxParallel,
      healthyMs: noFlag,
      deadlineMs: noFlag,
      rollBack: noFlag,
      rollBackWindowMs: flags.rollBackWindow,
    }),
    whenCutOff: noFlag,
    processes: noFlag,
    partOf: noFlag,
  };
  return defined(request) ?? {};
}

function httpOptionsOf(flags: SpecFlags) {
  const options = defined({ headers: flags.checkHeader, status: flags.checkStatus });
  if (!options || flags.check || flags.readyHttp || flags.liveHttp) return options;
  throw new UsageError(
    "--check-header and --check-status require --check, --ready-http or --live-http",
    "e.g. --check /health --check-status 200",
  );
}

export function runOf(words: readonly string[], flags: SpecFlags): WorkerSpecInput["run"] {
  const [first, ...rest] = words;
  if (first === undefined) {
    throw new UsageError(
      "the command to run is missing",
      "portal worker create demo -- node server.js",
    );
  }
  if (flags.threads !== undefined && !flags.module) {
    throw new UsageError("--threads requires --module", "use --count to run several processes");
  }
  if (flags.shell) return { shell: words.join(" ") };
  if (!flags.module) return { command: [...words] };
  return { module: first, arguments: rest, threadCount: flags.threads ?? 1 };
}

/** Fills in the value of each `-e NAME` from the current environment. */
function withInheritedValues(
  pairs: Pairs,
  env: Readonly<Record<string, string | undefined>>,
): Pairs {
  const values = Object.entries(pairs).map(([name, value]) => {
    if (value !== "\0") return [name, value];
    const own = env[name];
    if (own === undefined)
      throw new UsageError(`--env ${name}: the variable is not set in the current environment`);
    return [name, own];
  });
  return Object.fromEntries(values);
}

function group<Name extends keyof WorkerSpec>(fields: EveryField<WorkerSpec[Name]>) {
  return defined(fields);
}

function defined(
  fields: Readonly<Record<string, unknown>>,
): Readonly<Record<string, unknown>> | undefined {
  const entries = Object.entries(fields).filter(
    ([, value]) => value !== undefined && value !== false,
  );
  return entries.length === 0 ? undefined : Object.fromEntries(entries);
}

export function pairs(flag: string) {
  return (text: string, before: Pairs = {}): Pairs => {
    const at = text.indexOf("=");
    if (at < 0 && flag === "env" && text !== "") return { ...before, [text]: "\0" };
    if (at > 0) return { ...before, [text.slice(0, at)]: text.slice(at + 1) };
    const example =
      { env: "PORT=80", label: "zone=a", "check-header": "Host=example.com" }[flag] ??
      "PASSWORD=secrets/database";
    throw new UsageError(`--${flag}: "${text}" is not name=value`, `e.g. --${flag} ${example}`);
  };
}

export function list(text: string, before: readonly string[] = []): readonly string[] {
  return [...before, ...text.split(",").filter((name) => name !== "")];
}

/** Accepts names as a browser shows them. The schema rejects those that remain invalid. */
export function domains(text: string, before: readonly string[] = []): readonly string[] {
  const names = text.split(",").map((word) => {
    const pattern = /^(?:https:\/\/|(http:\/\/))?([^/\\?#]+?)\.?\/?$/;
    const [, prefix = "", name = ""] = pattern.exec(word.trim().toLowerCase()) ?? [];
    return prefix + (domainToASCII(name) || word);
  });
  return [...new Set([...before, ...names])];
}

function stableAddress(text: string): SpecFlags["port"] {
  const address = parseAddress(/^\d+$/.test(text) ? `:${text}` : text);
  if (typeof address === "string" || address.port === 0) {
    const example = "e.g. 8080, or 0.0.0.0:8080 to accept connections from other machines";
    throw new UsageError(`--port: "${text}" is not a port from 1 to 65535, or host:port`, example);
  }
  const { host, port } = address;
  return host === "" || host === "localhost" ? { port } : { host, port };
}

function whole(flag: string) {
  return (text: string): number => {
    if (/^-?\d{1,9}$/.test(text)) return Number(text);
    throw new UsageError(`--${flag}: "${text}" is not a whole number`);
  };
}

function number(flag: string) {
  return (text: string): number => {
    if (/^\d{1,9}(\.\d+)?$/.test(text)) return Number(text);
    throw new UsageError(`--${flag}: "${text}" is not a number`, "0.5 is half a core");
  };
}

export function duration(flag: string) {
  return (text: string): number => {
    const ms = parseDurationMs(text);
    if (ms !== undefined) return Math.round(ms);
    throw new UsageError(`--${flag}: "${text}" is not a duration`, "e.g. 500ms, 5s or 1m30s");
  };
}
