// Declares and parses the flags with which `portal worker create`, `deploy` and `set` specify a worker.

import { domainToASCII } from "node:url";
import { type Command, Option } from "commander";
import { UsageError } from "../../base/operation-error.ts";
import { parseAddress } from "../../base/text/address.ts";
import { parseDurationMs, sizeOption } from "../text/parse-number.ts";
import type { Pairs, SpecFlags } from "./spec-flags.ts";

/** Adds the flags in help groups. Flags that the caller adds later are listed under "Options:". */
export function addSpecFlags(command: Command): Command {
  addProcessFlags(command.optionsGroup("Process options:"));
  addEnvironmentFlags(command.optionsGroup("Environment options:"));
  addNetworkFlags(command.optionsGroup("Network options:"));
  addCheckFlags(command.optionsGroup("Health check options:"));
  addUpdateFlags(command.optionsGroup("Update options:"));
  addJobFlags(command.optionsGroup("Job options:"));
  addPlacementFlags(command.optionsGroup("Resource and placement options:"));
  return command.optionsGroup("Options:");
}

function addProcessFlags(command: Command): void {
  command
    .option("-n, --count <number>", "number of instances (default: 1)", whole("count"))
    .option(
      "--cwd <directory>",
      "working directory (default: the current directory, if the cluster is local)",
    )
    .option("--run-as <user>", "user to run as; requires an agent that runs as root")
    .option("--shell", "run the command as a shell command line")
    .option("--module", "run the command as a Node.js module in threads")
    .option(
      "--threads <number>",
      "threads per instance, with --module (default: 1)",
      whole("threads"),
    )
    .addOption(
      new Option(
        "--restart <policy>",
        "when to restart an instance that exits (default: always, or on-failure for a job)",
      ).choices(["always", "on-failure", "never"]),
    )
    .option(
      "--stop-timeout <duration>",
      "time to wait after the stop signal before killing an instance (default: 10s)",
      duration("stop-timeout"),
    )
    .option("--stop-whole-group", "also send the stop signal to child processes")
    .option("--stderr-apart", "write standard error to a separate log");
}

function addEnvironmentFlags(command: Command): void {
  command
    .option(
      "-e, --env <name=value>",
      "set an environment variable; without =value, copy it from the current environment",
      pairs("env"),
    )
    .option(
      "--env-file <file>",
      "read environment variables from a file of NAME=value lines; later changes to the file have no effect",
      (file, before?: string[]) => [...(before ?? []), file],
    )
    .option(
      "--secret <name=key>",
      "set a variable to the value of a key, without revealing it",
      pairs("secret"),
    )
    .option(
      "--config <name=key>",
      "set a variable to the value of a key, and notify the worker when it changes",
      pairs("config"),
    );
}

function addNetworkFlags(command: Command): void {
  command
    .option(
      "--port <[host:]port>",
      "stable address that forwards to the $PORT of the ready instances (default host: 127.0.0.1)",
      stableAddress,
    )
    .option(
      "--domain <name>",
      "serve this domain with HTTPS, or with plain HTTP if written as http://NAME; repeatable",
      domains,
    )
    .option("--site", "serve --port as HTTP, with forwarding headers and sticky sessions")
    .option(
      "--assign-ports <names>",
      "give each instance free ports, as $PORT and $PORT_<NAME>",
      list,
    )
    .option(
      "--publish <targets>",
      "publish the addresses of ready instances for service discovery: grpc, registry or traefik",
      list,
    )
    .option(
      "--drain-timeout <duration>",
      "time to wait for an instance's connections before the stop signal (default: 10s)",
      duration("drain-timeout"),
    );
}

function addCheckFlags(command: Command): void {
  command
    .option("--check <path>", "mark an instance as ready when this path responds on its $PORT")
    .option("--ready-http <url>", "mark an instance as ready when this URL responds")
    .option(
      "--ready-tcp <host:port>",
      "mark an instance as ready when this address accepts connections",
    )
    .option(
      "--ready-message",
      "mark an instance as ready when it reports so through portal-kv/worker",
    )
    .option("--live-http <url>", "restart an instance when this URL stops responding")
    .option(
      "--check-header <name=value>",
      "send this header with HTTP checks",
      pairs("check-header"),
    )
    .option(
      "--check-status <status>",
      "status that HTTP checks require (default: 200 to 399)",
      whole("check-status"),
    );
}

function addUpdateFlags(command: Command): void {
  command
    .option("--build <command>", "shell command that builds new code on each agent, e.g. 'npm ci'")
    .option(
      "--release <command>",
      "shell command to run once before new code starts, e.g. a migration",
    )
    .option("--keep <paths>", "keep these directories and SQLite databases across deploys", list)
    .option("--discard <patterns>", "files that the worker writes and that a deploy may drop", list)
    .option(
      "--assets <directories>",
      "directories in which the previous version's files stay available for a day",
      list,
    )
    .addOption(
      new Option(
        "--update <order>",
        "order in which an update replaces instances (default: start-first with --port, --domain or --site, unless the worker has --keep and one instance; otherwise stop-first)",
      ).choices(["stop-first", "start-first"]),
    )
    .option(
      "--max-parallel <number>",
      "number of instances that an update replaces at a time (default: 1)",
      whole("max-parallel"),
    )
    .option(
      "--roll-back-window <duration>",
      "roll back if instances keep crashing within this time after an update (default: 10m for a site, otherwise off)",
      duration("roll-back-window"),
    );
}

function addJobFlags(command: Command): void {
  command
    .option("--job", "run to completion instead of continuously")
    .option("--schedule <cron>", 'run as a job on a cron schedule, e.g. "*/5 * * * *"')
    .option("--time-zone <name>", "time zone for --schedule, e.g. Europe/Berlin (default: UTC)")
    .addOption(
      new Option(
        "--overlap <policy>",
        "what to do if the previous run is still active (default: skip)",
      ).choices(["skip", "allow", "replace"]),
    )
    .option(
      "--time-limit <duration>",
      "stop a job or scheduled run after this time, and count it as failed",
      duration("time-limit"),
    );
}

function addPlacementFlags(command: Command): void {
  command
    .option("--cpu <cores>", "cores to reserve for each instance, e.g. 0.5", number("cpu"))
    .option("--cpu-max <cores>", "CPU limit; an instance is throttled above it", number("cpu-max"))
    .option(
      "--memory <size>",
      "memory to reserve for each instance, e.g. 256MiB",
      sizeOption("memory"),
    )
    .option(
      "--memory-max <size>",
      "memory limit; an instance is restarted above it",
      sizeOption("memory-max"),
    )
    .option("-l, --label <name=value>", "run only on agents with this label", pairs("label"))
    .option("--apart", "run at most one instance on each machine")
    .option("--depends-on <names>", "start only after these workers are ready or done", list)
    .option(
      "--priority <number>",
      "workers with a higher priority are placed first (default: 0)",
      whole("priority"),
    );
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
