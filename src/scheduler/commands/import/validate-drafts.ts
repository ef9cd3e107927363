// Turns the importers' drafts into validated workers that have unique names and depend only on each
// other.

import { isRecord } from "../../../base/encoding/try-parse-json.ts";
import { UsageError } from "../../../base/operation-error.ts";
import { check } from "../../shared/model/check.ts";
import { ControlError } from "../../shared/model/control-error.ts";
import { looksSecret } from "../../shared/model/looks-secret.ts";
import type { RequestedSpec } from "../../shared/model/worker-spec.ts";
import { createRequestSchema } from "../api/worker-requests.ts";
import { specOfRequest } from "../workers/spec-of-request.ts";
import { type Draft, type Variables, workerName } from "./draft.ts";

export interface ImportSelection {
  readonly only?: readonly string[];
  readonly prefix?: string;
  readonly label?: Variables;
}

export interface ImportedWorker {
  readonly spec: RequestedSpec;
  /** The specification without defaults, as a user would write it in a file. */
  readonly minimalSpec: object;
  readonly isStopped: boolean;
  readonly isReleaseJob: boolean;
  readonly notes: readonly string[];
}

export interface ValidatedWorkers {
  readonly workers: ImportedWorker[];
  readonly refused: { readonly name: string; readonly reason: string }[];
}

export function validateDrafts(
  all: readonly Draft[],
  selection: ImportSelection,
): ValidatedWorkers {
  const drafts = selectDrafts(all, selection.only?.map(workerName));
  const names = new Set<string>();
  for (const { name } of drafts) {
    if (names.has(name))
      throw new UsageError(`two programs would both be named "${name}"`, "rename one of them");
    names.add(name);
  }
  const result: ValidatedWorkers = { workers: [], refused: [] };
  for (const draft of drafts) {
    const { name, rejection } = draft;
    try {
      if (rejection === undefined) result.workers.push(validateDraft(draft, names, selection));
      else result.refused.push({ name, reason: rejection });
    } catch (error) {
      if (!(error instanceof ControlError)) throw error;
      result.refused.push({ name, reason: error.message });
    }
  }
  return result;
}

function selectDrafts(
  drafts: readonly Draft[],
  only: readonly string[] | undefined,
): readonly Draft[] {
  const names = drafts.map(({ name }) => name);
  const unknown = only?.find((name) => !names.includes(name));
  if (unknown)
    throw new UsageError(
      `--only: no program is named "${unknown}"`,
      `choose from ${names.join(", ")}`,
    );
  return drafts.filter(({ name }) => only?.includes(name) ?? true);
}

function validateDraft(
  draft: Draft,
  names: ReadonlySet<string>,
  { prefix = "", label }: ImportSelection,
): ImportedWorker {
  const needed = draft.spec?.dependsOn ?? [];
  const absent = needed.filter((name) => !names.has(name));
  if (absent.length > 0)
    draft.noteIgnored(`dependency on ${absent.join(", ")}`, "not part of this import");
  const minimalSpec = withoutEmpty({
    name: prefix + draft.name,
    ...draft.spec,
    dependsOn: needed.filter((name) => names.has(name)).map((name) => prefix + name),
    placement: { labels: label },
  });
  if (hasZeroByte(minimalSpec)) {
    throw new ControlError(
      "invalid",
      "a setting contains a zero byte, which no program can receive",
    );
  }
  const spec = specOfRequest(check(createRequestSchema, minimalSpec, "the resulting worker"));
  const secrets = Object.keys(spec.environment).filter((name) =>
    looksSecret(name, spec.environment[name]),
  );
  if (secrets.length > 0) {
    draft.notes.push(
      `any user who can view workers can read ${secrets.join(", ")}; to hide a value, store it under a key and list that key in \`secrets\` instead of \`environment\``,
    );
  }
  const { isStopped, isReleaseJob } = draft;
  return { spec, minimalSpec, isStopped, isReleaseJob, notes: [...new Set(draft.notes)] };
}

function hasZeroByte(value: unknown): boolean {
  if (typeof value === "string") return value.includes("\0");
  return value instanceof Object && Object.values(value).some(hasZeroByte);
}

/**
 * Removes undefined, false and empty fields. Dropping `false` is safe because every boolean that an
 * importer sets defaults to false.
 */
function withoutEmpty(fields: object): object {
  const isEmpty = (value: unknown) =>
    value === undefined ||
    value === false ||
    (value instanceof Object && Object.keys(value).length === 0);
  const entries = Object.entries(fields).map(([key, it]) => [
    key,
    isRecord(it) ? withoutEmpty(it) : it,
  ]);
  return Object.fromEntries(entries.filter(([, value]) => !isEmpty(value)));
}
