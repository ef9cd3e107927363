// Converts the services of a Compose file to workers. A service runs in a container unless the user
// passes --on-host, because its paths would refer to different files on the host.

import { existsSync } from "node:fs";
import { basename, dirname, join, resolve } from "node:path";
import { isRecord } from "../../../base/encoding/try-parse-json.ts";
import { parseDuration } from "../../../base/text/durations.ts";
import {
  containerName,
  containerOf,
  itemsOf,
  linksOf,
  type Project,
  wordsOf,
} from "./compose-container.ts";
import { ComposeVariables } from "./compose-variables.ts";
import {
  type AllVariables,
  agentLogNote,
  Draft,
  type Fields,
  ImportError,
  type Imported,
  listOf,
  parseBytes,
  type Source,
  type UnsupportedSettings,
  workerName,
} from "./draft.ts";
import { parseData } from "./parse-data.ts";
import { joinCommand, withAssignments } from "./shell-words.ts";

const mergeHint = "import the output of `docker compose config` instead";

const unsupportedSettings: UnsupportedSettings = [
  [/^(x-|expose$)/, null],
  [/^logging$/, agentLogNote],
  [/^networks$/, "all services in the file share one new network, where their aliases apply"],
  [/^(ports|volumes)$/, "the worker uses the host's ports and files directly"],
];

export function importCompose(source: Source): Imported {
  const folder = dirname(source.path);
  const variables = new ComposeVariables(source.env, join(folder, ".env"));
  const { positions } = variables;
  const top = variables.interpolate(parseData(source.text, readInteger, positions));
  if (!isRecord(top) || !isRecord(top.services))
    throw new ImportError("the file defines no services");
  const name = String(variables.get("COMPOSE_PROJECT_NAME") ?? top.name ?? basename(folder));
  const project = {
    name: name
      .toLowerCase()
      .replace(/[^\w-]/g, "")
      .replace(/^[_-]+/, ""),
    folder,
    top,
    variables,
  };
  const active = (source.profile ?? variables.get("COMPOSE_PROFILES") ?? "").split(/\s*,\s*/);
  const isEnabled = (settings: unknown) => {
    const profiles = itemsOf(isRecord(settings) ? settings.profiles : undefined);
    return profiles.length === 0 || [...profiles, "*"].some((it) => active.includes(it));
  };
  const enabled = new Set(
    Object.entries(top.services).flatMap(([service, it]) => (isEnabled(it) ? service : [])),
  );
  const jobs = new Set(Object.values(top.services).flatMap(completedDependencies));
  let hasContainers = false;
  const drafts = Object.entries(top.services).map(([service, settings]) =>
    new Draft(service, flattened(settings), positions).fill(unsupportedSettings, (draft) => {
      if (draft.take("extends")) throw new ImportError(`"extends" is not supported: ${mergeHint}`);
      const { environment, assignments } = environmentOf(draft, folder, variables);
      draft.take("profiles");
      draft.isStopped = !enabled.has(service);
      const isContained = draft.take("image", "build") !== undefined && !source.isOnHost;
      hasContainers ||= isContained;
      return {
        kind: jobs.has(service) ? "job" : undefined,
        ...(isContained
          ? containerOf(draft, service, project, { environment, assignments })
          : onHost(draft, project, { environment, assignments })),
        stdin: draft.boolean("stdin_open") ? "open" : undefined,
        dependsOn: dependenciesOf(draft, enabled),
        ...lifecycleOf(draft),
        checks: checksOf(draft, isContained),
      };
    }),
  );
  const notes = [...variables.missing].map(
    (it) => `the variable ${it} is not set, so an empty string was used`,
  );
  notes.push(...variables.notes);
  const override = source.path.replace(/(\.\w+)?$/, ".override$1");
  if (existsSync(override)) notes.push(`ignored: ${basename(override)} (${mergeHint})`);
  if (top.include) notes.push(`ignored: include (${mergeHint})`);
  if (hasContainers) {
    notes.push(
      "containers share networks and volumes only on the same machine; use --label to keep them on one agent",
    );
  }
  return { drafts, notes };
}

/** Compose keeps all digits of a long integer, such as an ID, and reads a leading 0 as octal. */
function readInteger(source: string): string | undefined {
  if (/^0[0-7]+$/.test(source)) return String(BigInt(`0o${source}`));
  return /^-?[1-9]\d{15,}$/.test(source) ? source : undefined;
}

function onHost(draft: Draft, { folder }: Project, { environment, assignments }: AllVariables) {
  const command = [...wordsOf(draft, "entrypoint"), ...wordsOf(draft, "command")];
  if (command.length === 0 || command[0]?.startsWith("-")) {
    throw new ImportError("the service specifies no command to run on the host");
  }
  const build = draft.take("build");
  const context = String((isRecord(build) ? build.context : build) ?? ".");
  // If the service has an image, working_dir is a path inside that image and does not apply to the
  // host.
  const own = draft.take("image", "build") === undefined ? draft.text("working_dir") : undefined;
  const limits = "deploy.resources.limits";
  return {
    run: { command: withAssignments(assignments, command) },
    environment,
    directory: resolve(folder, own ?? context),
    user: draft.text("user")?.split(":")[0],
    resources: {
      cpuMax: draft.number(`${limits}.cpus`) ?? draft.number("cpus"),
      memoryBytesMax:
        draft.parsed(`${limits}.memory`, parseBytes) ?? draft.parsed("mem_limit", parseBytes),
    },
  };
}

/** A link implies a dependency. An optional dependency applies only if its service is enabled. */
function dependenciesOf(draft: Draft, enabled: ReadonlySet<string>): string[] {
  const needed = draft.take("depends_on");
  const named = isRecord(needed)
    ? Object.entries(needed).flatMap(([name, how]) =>
        isRecord(how) && how.required === false && !enabled.has(name) ? [] : name,
      )
    : itemsOf(needed);
  const linked = linksOf(draft.take("links")).map(({ service }) => service);
  return [...new Set([...named, ...linked].map(workerName))];
}

function lifecycleOf(draft: Draft) {
  const [when, tries] = (draft.text("deploy.restart_policy.condition", "restart") ?? "no").split(
    ":",
  );
  const policy = /^(no|none|false)$/.test(when ?? "")
    ? "never"
    : when === "on-failure"
      ? when
      : "always";
  const attempts = draft.number("deploy.restart_policy.max_attempts") ?? Number(tries ?? 1_000_000);
  return {
    count: draft.number("deploy.replicas") ?? draft.number("scale"),
    restart: { policy, attempts: policy === "never" ? undefined : attempts } as const,
    stop: draft.stop("stop_signal", draft.duration("stop_grace_period", parseDuration)),
  };
}

/**
 * Converts a healthcheck to a readiness check. Compose does not restart an unhealthy service. It
 * only makes dependent services wait, as Portal's `ready` check does.
 */
function checksOf(draft: Draft, isContained: boolean) {
  const test = draft.take("healthcheck.test");
  const [kind, ...rest] = typeof test === "string" ? ["CMD-SHELL", test] : itemsOf(test);
  if (draft.boolean("healthcheck.disable") || kind === undefined || kind === "NONE") return {};
  const words = kind === "CMD" ? rest : ["/bin/sh", "-c", rest.join(" ")];
  const inside = ["/bin/sh", "-c", `exec docker exec ${containerName} ${joinCommand(words)}`];
  // These settings are unnecessary, because failures before the first success have no effect in
  // Portal.
  draft.take("healthcheck.start_period", "healthcheck.start_interval");
  const ready = {
    probe: { command: isContained ? inside : words },
    // Docker reads 0 as the default.
    intervalMs: draft.duration("healthcheck.interval", parseDuration) || 30_000,
    timeoutMs: draft.duration("healthcheck.timeout", parseDuration) || 30_000,
    failures: draft.number("healthcheck.retries") || undefined,
  };
  return { ready };
}

function environmentOf(draft: Draft, folder: string, variables: ComposeVariables): AllVariables {
  const all: Record<string, string | undefined> = {};
  for (const file of listOf(draft.take("env_file"))) {
    const { path, required, format }: Fields = isRecord(file) ? file : { path: file };
    const read = variables.readFile(resolve(folder, String(path)), format === "raw");
    if (!read && required !== false) throw new ImportError(`the env_file ${path} does not exist`);
    Object.assign(all, read);
  }
  for (const item of itemsOf(draft.take("environment"))) {
    const [name = "", value] = item.split(/=(.*)/s);
    all[name] = value ?? variables.get(name);
  }
  return draft.allVariables(all);
}

function completedDependencies(service: unknown): string[] {
  if (!isRecord(service) || !isRecord(service.depends_on)) return [];
  return Object.entries(service.depends_on)
    .filter(([, how]) => isRecord(how) && how.condition === "service_completed_successfully")
    .map(([name]) => name);
}

/**
 * Flattens `deploy` and `healthcheck` into dotted names, so that each nested setting is either
 * converted or reported as ignored.
 */
function flattened(settings: unknown, above = ""): Fields {
  const entries = Object.entries(isRecord(settings) ? settings : {}).flatMap(([key, value]) =>
    isRecord(value) && /^(deploy|healthcheck)\b/.test(above + key)
      ? Object.entries(flattened(value, `${above}${key}.`))
      : [[above + key, value]],
  );
  return Object.fromEntries(entries);
}
