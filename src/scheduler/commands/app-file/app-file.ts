// Converts portal.yaml into the specification of an app's main worker. The file is a short spelling
// of that specification, so the worker's schema validates it, and this module only traces each
// invalid field back to its line.

import { type Document, isMap, isNode, isSeq, LineCounter, parseDocument } from "yaml";
import { z } from "zod";
import { isRecord } from "../../../base/encoding/try-parse-json.ts";
import { errorText } from "../../../base/error-text.ts";
import { UsageError } from "../../../base/operation-error.ts";
import { nearest } from "../../../base/text/edit-distance.ts";
import { check } from "../../shared/model/check.ts";
import { ControlError, type InvalidField } from "../../shared/model/control-error.ts";
import { type RequestedSpec, workerSpecSchema } from "../../shared/model/worker-spec.ts";
import { type CreateRequest, createRequestSchema } from "../api/worker-requests.ts";
import type { Fields } from "../import/draft.ts";
import { syntaxErrorOf } from "../import/parse-data.ts";
import { withExec } from "../import/procfile.ts";
import { specOfRequest } from "../workers/spec-of-request.ts";
import {
  fileSchema,
  reservedFields,
  settingsIn,
  shortForms,
  siteShape,
  withoutNulls,
  workerFields,
} from "./file-schema.ts";
import { splitKeepEntries } from "./keep-entries.ts";
import { preserveScalarText } from "./scalar-text.ts";
import { defaultRestart, withWebDefaults } from "./supervision-defaults.ts";

export interface AppFile {
  /** The main worker's settings, without code and secrets. */
  readonly request: CreateRequest;
  /** The same settings with their defaults. */
  readonly spec: RequestedSpec;
  readonly exclude: readonly string[];
  /** The names of the secrets that must be set. */
  readonly secrets: readonly string[];
  /** Throws `error`, with the lines of the file if it is about invalid fields of the request. */
  explain(error: unknown): never;
}

/** Other tools' names for a setting. */
const synonyms = new Map(
  Object.entries({ name: "app", env: "environment", command: "run", cron: "schedule" }),
);

/** Throws a UsageError that lists the mistakes, each with `file` and its line. */
export function parseAppFile(text: string, file: string, app: string): AppFile {
  const lines = new LineCounter();
  const document = parseDocument(text, { merge: true, lineCounter: lines });
  let main = "";
  const explain = (error: unknown): never => {
    if (!(error instanceof ControlError) || error.fields.length === 0) throw error;
    const mistakes = error.fields.map((it) => describeMistake(it, document, main));
    const list = mistakes.map(({ at, text }) => `${file}:${lines.linePos(at).line || 1}: ${text}`);
    throw new UsageError(list.join("\n"), error.hint);
  };
  try {
    const data = dataOf(document, lines, file);
    const settings = check(
      fileSchema,
      isRecord(data) ? withStaticWeb(settingsIn(data)) : data,
      file,
    );
    const { processes, exclude, secrets } = settings;
    const names = Object.keys(processes);
    const isService = (name: string) =>
      !processes[name]?.schedule && processes[name]?.kind !== "job";
    const fields = names
      .filter((name) => /^(build|release)$/.test(name) && isService(name))
      .map((name) => ({
        field: `processes.${name}`,
        message: `would run in a loop; move \`${name}\` to the top level to run it once per deploy`,
      }));
    if (fields.length > 0) throw new ControlError("invalid", "", { fields });
    main = names.includes("web") ? "web" : (names.find(isService) ?? names[0] ?? "");
    const request = requestOf(settings, main, app);
    const artifact = { sha256: "0".repeat(64) };
    const spec = specOfRequest(check(createRequestSchema, { ...request, artifact }, file));
    return { request, spec, exclude, secrets, explain };
  } catch (error) {
    return explain(error);
  }
}

/** A site that is all static files needs no entry under `processes`. */
function withStaticWeb(data: Fields): Fields {
  const isStatic = typeof data.static === "string" || (isRecord(data.static) && data.static["/"]);
  return isStatic ? { ...data, processes: merged({ web: {} }, data.processes) } : data;
}

function dataOf(document: Document, lines: LineCounter, file: string): unknown {
  try {
    const problem = syntaxErrorOf(document, lines);
    if (problem) throw new Error(problem.trimEnd());
    preserveScalarText(document);
    return document.toJS({ maxAliasCount: 100 });
  } catch (error) {
    const text = errorText(error);
    const needsQuotes = /alias|reserved character/i.test(text);
    const hint = needsQuotes ? "put a value that starts with * or @ in quotes" : undefined;
    throw new UsageError(`${file} is not valid YAML: ${text}`, hint);
  }
}

function requestOf(settings: z.output<typeof fileSchema>, main: string, name: string) {
  const { domains, environment } = settings;
  const shared = Object.entries(workerFields).map(([key, field]) => [
    field,
    (settings as Fields)[key],
  ]);
  const site = Object.entries(settings).filter(([key]) => key in siteShape);
  const { [main]: own = {}, ...others } = settings.processes;
  const reserved = Object.keys(own).filter((field) => reservedFields.test(field));
  for (const [key] of site) if (isRecord(own.site) && own.site[key]) reserved.push(`site.${key}`);
  if (reserved.length > 0) {
    const fields = reserved.map((field) => ({ field, message: "cannot be set in a process" }));
    const hint = "app, domains, keep, discard, build, release and secrets belong at the top level";
    throw new ControlError("invalid", "", { fields, hint });
  }
  const isWeb = main === "web" && !own.schedule;
  const hasDomains = Array.isArray(domains) ? domains.length > 0 : domains !== undefined;
  const isSite =
    hasDomains || settings.static || settings.redirects || own.site || (isWeb && own.expose);
  return withoutNulls({
    restart: defaultRestart({ site: isSite }),
    ...spellOut(isWeb && !isSite ? withWebDefaults(own) : own),
    name,
    site: isSite ? merged(Object.fromEntries(site), own.site) : undefined,
    ...Object.fromEntries(shared),
    ...splitKeepEntries(settings.keep),
    environment: merged(environment, own.environment),
    processes: Object.fromEntries(Object.entries(others).map(([key, it]) => [key, spellOut(it)])),
  }) as CreateRequest;
}

/** Expands the short forms of `run`, `schedule` and `check`. */
function spellOut({ run, schedule, check: http, checks, ...others }: Fields): Fields {
  return withoutNulls({
    // A worker file would keep the current count, but here removing a setting restores its default.
    count: 1,
    kind: schedule ? "job" : undefined,
    restart: defaultRestart({ schedule, ...others }),
    ...others,
    run: typeof run === "string" ? runOf(run.trim()) : Array.isArray(run) ? { command: run } : run,
    schedule: typeof schedule === "string" ? { cron: schedule } : schedule,
    checks: http === undefined ? checks : merged({ ready: { probe: { http } } }, checks),
  });
}

/** Runs a line without a shell if it needs none, so that it also works on Windows. */
export function runOf(line: string) {
  if (/^(?!exec )[\w./-]+( +[\w./:=@+,-]+)*$/.test(line)) return { command: line.split(/ +/) };
  return { shell: line && withExec(line) };
}

/** Leaves a value of the wrong type as it is, so that the schema reports it. */
function merged(defaults: Fields | undefined, value: unknown = {}): unknown {
  return isRecord(value) ? { ...defaults, ...value } : value;
}

/** `field` is a path in the file or in the request. The text names it as the file does. */
function describeMistake({ field, message }: InvalidField, document: Document, main: string) {
  const path = field.split(".");
  const short = field
    .replace(/^(build|release|backup|dump)Command$|^site\.(\w+)/, "$1$2")
    .replace(/checks\.ready\.probe\.http$/, "check");
  const { at, name } = [field, short]
    .flatMap((it) => (main ? [["processes", main, ...it.split(".")], it.split(".")] : [path]))
    .map((it) => locate(document, it))
    .reduce((best, next) => (next.missing < best.missing ? next : best));
  if (field === "secrets" && message.startsWith("must be a list"))
    return {
      at,
      text: "secrets: must be a list of names; set the values with `portal secrets set`",
    };
  if (message !== "unknown field") return { at, text: `${field ? name : "the file"}: ${message}` };
  const key = path.pop() ?? "";
  const known = keysAt(main ? workerSpecSchema : fileSchema, path);
  const synonym = known.find((it) => it === synonyms.get(key));
  const suggestion =
    synonym ?? nearest(key, known.includes("run") ? [...known, ...Object.keys(shortForms)] : known);
  const isOfApp = path[0] === "processes" && keysAt(workerSpecSchema, []).includes(key);
  const advice = Object.hasOwn(fileSchema.shape, key)
    ? "; it belongs at the top level"
    : isOfApp
      ? `; it applies to all processes, so set it in ${main}`
      : suggestion && `; did you mean ${suggestion}?`;
  return { at, text: `${name}: unknown setting${advice ?? ""}` };
}

/** Returns the offset of the innermost key on `path`, and the number of steps that the file lacks. */
function locate(document: Document, path: readonly string[]) {
  let [node, at, missing]: [unknown, number, number] = [document.contents, 0, path.length];
  for (const step of path) {
    const pair = isMap(node) ? node.items.find(({ key }) => String(key) === step) : undefined;
    const start = isSeq(node) ? node.items[Number(step)] : pair?.key;
    if (!isNode(start)) break;
    [node, at, missing] = [pair ? pair.value : start, start.range?.[0] ?? at, missing - 1];
  }
  return { at, missing, name: path.join(".") };
}

/** Lists the keys that the schema accepts in the object at `path`. */
function keysAt(schema: unknown, path: readonly string[]): string[] {
  const [step, ...rest] = path;
  if (schema instanceof z.ZodObject)
    return step === undefined ? Object.keys(schema.shape) : keysAt(schema.shape[step], rest);
  if (schema instanceof z.ZodRecord) return keysAt(schema.valueType, rest);
  if (schema instanceof z.ZodUnion) return schema.options.flatMap((it) => keysAt(it, path));
  const inner = schema instanceof z.ZodType && "innerType" in schema.def && schema.def.innerType;
  return inner ? keysAt(inner, path) : [];
}
