// Describes changes to a specification field by field, so that they can be applied to another one.

import { isDeepStrictEqual } from "node:util";
import { isRecord } from "../../../base/encoding/try-parse-json.ts";
import type { WorkerSpec } from "./worker-spec.ts";

/**
 * The path of a field in the specification and its new value. An undefined value removes the field,
 * and a function computes the value from the present one.
 */
export type Edit = readonly [path: readonly string[], value: unknown];

/** The fields that can define an environment variable. */
export const variableFields = ["environment", "secrets", "configuration"] as const;

/** Returns a copy of `spec` with the edits. The caller must validate it. */
export function applyEdits(spec: object, edits: readonly Edit[]): object {
  return edits.flatMap(withOneSource).reduce(edited, spec);
}

/** Like `applyEdits`, for edits that were taken from valid specifications. */
export function withEdits(spec: WorkerSpec, edits: readonly Edit[]): WorkerSpec {
  return applyEdits(spec, edits) as WorkerSpec;
}

/** Returns the value of the field at `path`, or undefined if there is none. */
export function valueAt(spec: WorkerSpec, path: readonly string[]): unknown {
  return path.reduce<unknown>((at, step) => (isRecord(at) ? at[step] : undefined), spec);
}

/** A variable that is a secret in either specification gets the state that it has in `current`. */
export function withSecretsOf(
  current: WorkerSpec,
  spec: WorkerSpec,
  names = Object.keys({ ...spec.secrets, ...current.secrets }),
): WorkerSpec {
  const edits = names.flatMap((name): Edit[] => {
    const field = variableFields.find((it) => Object.hasOwn(current[it], name)) ?? "secrets";
    const overrides = Object.entries(spec.processes ?? {})
      .filter(
        ([, { environment = {} }]) =>
          Object.hasOwn(current.secrets, name) && Object.hasOwn(environment, name),
      )
      .map(([process]): Edit => [["processes", process, "environment", name], undefined]);
    return [...overrides, [[field, name], current[field][name]]];
  });
  return withEdits(spec, edits);
}

/** Returns the edits that turn one specification into the other, except for its count. */
export function editsBetween(before: WorkerSpec, after: WorkerSpec): Edit[] {
  const edits = differences(before, { ...after, count: before.count }, []);
  // Removals come first, because a variable may move from one source to another.
  return edits.sort(([, a], [, b]) => Number(a !== undefined) - Number(b !== undefined));
}

/** Names the settings that differ, such as "keep" or "secrets.TOKEN". The code is not a setting. */
export function changedSettings(before: WorkerSpec, after: WorkerSpec): string[] {
  const edits = editsBetween({ ...before, artifact: after.artifact }, after);
  return edits.map(([path]) => path.join("."));
}

/** Names the secrets that only one of the specifications has, or that have another key in each. */
export function changedSecrets({ secrets: a }: WorkerSpec, { secrets: b }: WorkerSpec): string[] {
  return Object.keys({ ...a, ...b }).filter((name) => a[name] !== b[name]);
}

function differences(before: unknown, after: unknown, path: readonly string[]): Edit[] {
  if (isDeepStrictEqual(before, after)) return [];
  // The members of these fields are valid only together.
  const isWhole = ["run", "probe", "artifact"].includes(path.at(-1) ?? "");
  const isProcess = path.length === 2 && path[0] === "processes";
  if (isWhole || isProcess || !isRecord(before) || !isRecord(after)) return [[path, after]];
  const keys = Object.keys({ ...before, ...after });
  return keys.flatMap((key) => differences(before[key], after[key], [...path, key]));
}

/**
 * Extends an edit of a variable to remove it from the other sources. Otherwise a variable that
 * becomes a secret would stay visible, or an old secret would override the new value.
 */
function withOneSource(edit: Edit): Edit[] {
  const [[field, variable]] = edit;
  if (variable === undefined || !variableFields.some((it) => it === field)) return [edit];
  const others = variableFields.filter((it) => it !== field);
  return [...others.map((other): Edit => [[other, variable], undefined]), edit];
}

/** Returns a copy of `fields` with one edit, which affects no other field. */
export function edited(fields: object, [[key = "", ...rest], value]: Edit): object {
  const { [key]: before, ...others } = fields as Record<string, unknown>;
  if (rest.length === 0 && typeof value === "function") return { ...fields, [key]: value(before) };
  const next = rest.length === 0 ? value : edited(isRecord(before) ? before : {}, [rest, value]);
  return next === undefined ? others : { ...fields, [key]: next };
}
