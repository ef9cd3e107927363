// Builds the `docker run` command for a Compose service. Images and volumes keep the names that
// Compose gave them, so the service finds its existing data.

import { homedir } from "node:os";
import { resolve } from "node:path";
import { isRecord } from "../../../base/encoding/try-parse-json.ts";
import type { ComposeVariables } from "./compose-variables.ts";
import {
  type AllVariables,
  type Draft,
  type Fields,
  ImportError,
  listOf,
  parseBoolean,
  type Variables,
} from "./draft.ts";
import { joinCommand, splitCommand } from "./shell-words.ts";

export interface Project {
  readonly name: string;
  readonly folder: string;
  /** The top-level object of the Compose file. */
  readonly top: Fields;
  readonly variables: ComposeVariables;
}

/** The container's name, as a shell word that is expanded in the instance's environment. */
export const containerName = '"portal-$PORTAL_WORKER-$PORTAL_SLOT"';

/**
 * Maps Compose settings to `docker run` flags. A flag is repeated for each value of its setting.
 */
const flags: Variables = {
  user: "user",
  working_dir: "workdir",
  hostname: "hostname",
  platform: "platform",
  cap_add: "cap-add",
  cap_drop: "cap-drop",
  security_opt: "security-opt",
  dns: "dns",
  privileged: "privileged",
  read_only: "read-only",
  init: "init",
  tmpfs: "tmpfs",
  shm_size: "shm-size",
  extra_hosts: "add-host",
  sysctls: "sysctl",
  labels: "label",
  mem_limit: "memory",
  cpus: "cpus",
  pids_limit: "pids-limit",
  "deploy.resources.limits.memory": "memory",
  "deploy.resources.limits.cpus": "cpus",
};

/** Variables that would affect the docker command itself, or that its shell would overwrite. */
const dockerVariables = /^(PATH|HOME|DOCKER_.*|LD_.*|PWD|IFS|OPTIND|PPID)$/;

export function containerOf(
  draft: Draft,
  service: string,
  project: Project,
  variables: AllVariables,
) {
  const image = draft.text("image") ?? `${project.name}-${service.toLowerCase()}`;
  const mode = draft.text("network_mode");
  if (mode?.startsWith("service:"))
    throw new ImportError(
      "sharing another service's network (network_mode: service:...) is not supported",
    );
  const network = mode ?? `portal-${project.name}`;
  const aliases = mode ? [] : aliasesOf(draft, service, project);
  const hasEntrypoint = draft.take("entrypoint") !== undefined;
  const [entrypoint = "", ...leading] = wordsOf(draft, "entrypoint");
  const pairs = Object.entries(variables.environment);
  const words = [
    `--network=${network}`,
    ...aliases.map((alias) => `--network-alias=${alias}`),
    ...Object.entries(flags).flatMap(([key, flag]) =>
      itemsOf(draft.take(key)).map((item) => `--${flag}=${item}`),
    ),
    ...listOf(draft.take("devices")).map((device) => `--device=${deviceOf(device)}`),
    ...listOf(draft.take("ports")).map((port) => `--publish=${portOf(port)}`),
    ...mountsOf(draft, project),
    // Pass variables by name where possible, so that their values do not appear in the process
    // list.
    ...pairs.map(([name, it]) => `--env=${dockerVariables.test(name) ? `${name}=${it}` : name}`),
    ...variables.assignments.map((assignment) => `--env=${assignment}`),
    ...(draft.boolean("stdin_open") ? ["--interactive"] : []),
    ...(hasEntrypoint ? [`--entrypoint=${entrypoint}`] : []),
    "--",
    image,
    ...leading,
    ...wordsOf(draft, "command"),
  ];
  const steps = [
    ...buildOf(draft, image, project),
    ...(mode ? [] : [`docker network create ${network} >/dev/null 2>&1`]),
    // Remove any leftover container, which keeps running if its docker command is killed.
    `docker rm --force ${containerName} >/dev/null 2>&1`,
    `exec docker run --rm --name ${containerName} ${joinCommand(words)}`,
  ];
  const environment = Object.fromEntries(pairs.filter(([name]) => !dockerVariables.test(name)));
  return { run: { shell: steps.join("; ") }, environment };
}

/** Lists the host names under which the other containers reach a service. */
function aliasesOf(draft: Draft, service: string, project: Project): string[] {
  const { networks } = declared(project, "services", service);
  const own = valuesOf(networks).flatMap((it) => (isRecord(it) ? itemsOf(it.aliases) : []));
  const linked = valuesOf(project.top.services)
    .flatMap((other) => (isRecord(other) ? linksOf(other.links) : []))
    .flatMap((link) => (link.service === service ? link.alias : []));
  return [...new Set([service, ...itemsOf(draft.text("container_name")), ...own, ...linked])];
}

export function linksOf(links: unknown): { readonly service: string; readonly alias: string }[] {
  return itemsOf(links).map((link) => {
    const [service = "", alias = service] = link.split(":");
    return { service, alias };
  });
}

/**
 * Splits a command as Compose does. No shell is involved: the command ends at the first unquoted
 * shell operator, and a backslash escapes any character except within single quotes.
 */
export function wordsOf(draft: Draft, setting: string): string[] {
  const command = draft.take(setting);
  if (typeof command !== "string") return listOf(command).map(String);
  let line = "";
  const tokenPattern = /'[^']*'|"(?:[^"\\]|\\.)*"|\\.|([;&|<>]|(?<=\s)\d>)|./gs;
  for (const { 0: token, 1: operator, index } of command.matchAll(tokenPattern)) {
    if (operator) {
      draft.noteIgnored(
        `${JSON.stringify(command.slice(index).trim())} in ${setting}`,
        "Compose drops it too; use sh -c to run a shell command line",
      );
      break;
    }
    line += token.startsWith("'") ? token : token.replace(/\\(.)/gs, resolveEscape);
  }
  return draft.located(command, () => splitCommand(line));
}

/** Returns the escaped character in a form that `splitCommand` takes literally. */
function resolveEscape(all: string, letter: string, _: number, token: string): string {
  const character = { n: "\n", t: "\t" }[letter] ?? letter;
  if (!token.startsWith('"')) return `\\${character}`;
  return /["\\]/.test(letter) ? all : character;
}

/** Normalizes a Compose setting that may be either a list or a map to a list of NAME=value. */
export function itemsOf(value: unknown): string[] {
  if (!isRecord(value)) return listOf(value).map(String);
  return Object.entries(value).flatMap(([name, it]) =>
    it === null ? name : listOf(it).map((item) => `${name}=${item}`),
  );
}

function valuesOf(value: unknown): unknown[] {
  return isRecord(value) ? Object.values(value) : [];
}

function buildOf(draft: Draft, image: string, { folder, variables }: Project): string[] {
  const build = draft.take("build");
  if (build === undefined) return [];
  const settings: Fields = isRecord(build) ? build : { context: build };
  const { context = ".", dockerfile, target, args, ...others } = settings;
  for (const key of Object.keys(others))
    draft.noteIgnored(`build.${key}`, "the image is built without this setting");
  const isRemote = /^(\w+:\/\/|git@)/.test(String(context));
  const from = isRemote ? String(context) : resolve(folder, String(context));
  const words = [
    ...listOf(dockerfile).map((file) => `--file=${isRemote ? file : resolve(from, String(file))}`),
    ...listOf(target).map((stage) => `--target=${stage}`),
    ...itemsOf(args).flatMap((item) =>
      item.includes("=")
        ? `--build-arg=${item}`
        : listOf(variables.get(item)).map((value) => `--build-arg=${item}=${value}`),
    ),
  ];
  return [`${joinCommand(["docker", "build", `--tag=${image}`, ...words, from])} || exit`];
}

function deviceOf(device: unknown): string {
  if (!isRecord(device)) return String(device);
  const { source, target = source, permissions = "rwm" } = device;
  return `${source}:${target}:${permissions}`;
}

function portOf(port: unknown): string {
  if (!isRecord(port)) return String(port);
  const { host_ip: ip, published = "", target, protocol = "tcp" } = port;
  const host = String(ip).includes(":") ? `[${ip}]` : ip;
  return `${ip ? `${host}:` : ""}${ip || published ? `${published}:` : ""}${target}/${protocol}`;
}

function mountsOf(draft: Draft, project: Project): string[] {
  const volumes = listOf(draft.take("volumes")).map((volume) => {
    if (isRecord(volume) && volume.type === "tmpfs") return `--tmpfs=${volume.target}`;
    const [source = "", ...rest] = isRecord(volume)
      ? volumeParts(volume)
      : String(volume).split(":");
    if (rest.length === 0)
      draft.notes.push(`the anonymous volume ${source} is EMPTY after each start`);
    const isPath = /^[./~]/.test(source) || (isRecord(volume) && volume.type === "bind");
    const from = isPath ? pathOf(source, project) : volumeName(source, project, draft);
    return `--volume=${[from, ...rest].join(":")}`;
  });
  const files = Object.entries({ secrets: "/run/secrets", configs: "/" }).flatMap(([kind, under]) =>
    listOf(draft.take(kind)).map((item) => {
      const { source, target = source }: Fields = isRecord(item) ? item : { source: item };
      const { file } = declared(project, kind, String(source));
      if (typeof file !== "string") throw new ImportError(`${kind}: ${source} is not a file`);
      return `--volume=${pathOf(file, project)}:${resolve(under, String(target))}:ro`;
    }),
  );
  return [...volumes, ...files];
}

/** Converts the long syntax of a volume to the parts of the short one. */
function volumeParts({ source, target, read_only: readOnly, bind }: Fields): string[] {
  if (!source) return [String(target)];
  // After interpolation, `read_only` may be the string "false".
  const options = [parseBoolean(String(readOnly)) && "ro", isRecord(bind) && bind.selinux];
  return [source, target, options.filter(Boolean).join(",")].filter(Boolean).map(String);
}

function volumeName(key: string, project: Project, draft: Draft): string {
  const { name, external, driver_opts: options } = declared(project, "volumes", key);
  if (options) draft.noteIgnored(`driver_opts of ${key}`, "the volume must already exist");
  const own = name ?? (isRecord(external) ? external.name : undefined);
  return String(own ?? (external ? key : `${project.name}_${key}`));
}

function declared({ top }: Project, kind: string, name: string): Fields {
  const all = top[kind];
  return isRecord(all) && isRecord(all[name]) ? all[name] : {};
}

function pathOf(path: string, { folder }: Project): string {
  return resolve(folder, path.replace(/^~/, homedir));
}
