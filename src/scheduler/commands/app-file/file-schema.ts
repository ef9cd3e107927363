// The keys of portal.yaml. A key that stands for a field of the worker takes its type and its
// description from there. `npm run docs` combines both into portal.schema.json.

import { z } from "zod";
import { isRecord } from "../../../base/encoding/try-parse-json.ts";
import { variableSchema } from "../../shared/model/worker-spec.ts";
import type { Fields } from "../import/draft.ts";

/** The worker's schema checks these values. */
const later = z.unknown().optional();
const list = z.preprocess((it) => (typeof it === "string" ? [it] : it), later).optional();
/** The fields of the main process's `site` that have their place at the top level. */
export const siteShape = {
  domains: list,
  redirects: list,
  static: z
    .preprocess((it) => (typeof it === "string" ? { "/": it } : it), later)
    .optional()
    .describe(
      "Maps URL paths to the directories of the code whose files are served under them. A single directory serves the whole site.",
    ),
  fallback: later,
  compress: later,
  trustedProxies: list,
  responseTimeoutMs: later,
  streamRequests: later,
};

/** The other top-level keys that stand for a field of the main worker, each with that field. */
export const workerFields = {
  keep: "keep",
  discard: "discard",
  build: "buildCommand",
  release: "releaseCommand",
  backup: "backupCommand",
  dump: "dumpCommand",
} as const;

export const fileSchema = z.strictObject({
  app: later.describe(
    "The app's name, of letters, digits, `-` and `_`. `--app` overrides it. Default: the app of the deploy token.",
  ),
  ...siteShape,
  ...(Object.fromEntries(Object.keys(workerFields).map((key) => [key, later])) as Record<
    keyof typeof workerFields,
    typeof later
  >),
  environment: z
    .looseObject({})
    .optional()
    .describe(
      "Variables for all processes and commands. Numbers and booleans reach them as written.",
    ),
  exclude: z
    .array(z.string().min(1))
    .default([])
    .describe(
      "Patterns of files that are not uploaded. `'*.log'` matches at any depth, and `/test` from the top.",
    ),
  secrets: z
    .array(variableSchema)
    .default([])
    .describe(
      "The names of the secrets without which a deploy is refused. `portal secrets set` stores the values, and the app also gets unlisted ones.",
    ),
  processes: z
    .record(z.string(), z.preprocess(asProcess, z.looseObject({})))
    .refine((all) => Object.keys(all).length > 0, "must list a process, such as `web: npm start`")
    .describe(
      "Maps each process's name to its command line or its settings. The main process is `web`, or else the first that is not a job. Only a static site needs none.",
    ),
});

/** Describes the keys of a process that accept a string, which `spellOut` in app-file.ts expands. */
export const shortForms = {
  run: "The program, as a command line, a list of arguments, or an object with one of `command`, `shell` and `module`. Only a static site omits it.",
  schedule: "Runs the process as a job at fixed times. A string stands for `schedule.cron`.",
  check:
    "A path such as `/health`, or a URL, that returns 200 to 399 while the process is ready. It stands for `checks.ready.probe.http`.",
};

/** These fields of a worker have their own place in the file, or come from elsewhere. */
export const reservedFields =
  /^(name|taskName|artifact|secrets|processes|partOf|keep|keepTypes|discard|(build|release|backup|dump)Command)$/;

/** As in Compose, these keys are ignored at the top level and in a process, so that they can hold anchors. */
export const extensionKeys = /^x-/;

/** Removes the keys of the top level or of a process that are not settings. */
export function settingsIn(fields: Fields): Fields {
  const entries = Object.entries(withoutNulls(fields));
  return Object.fromEntries(entries.filter(([key]) => !extensionKeys.test(key)));
}

function asProcess(value: unknown): unknown {
  return isRecord(value) ? settingsIn(value) : { run: value ?? undefined };
}

/** A key whose items are all commented out has the value null, and counts as omitted. */
export function withoutNulls(fields: Fields): Fields {
  return Object.fromEntries(Object.entries(fields).filter(([, it]) => (it ?? null) !== null));
}
