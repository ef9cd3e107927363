// Describes how two specifications differ, for previews and histories. Their output often ends up in
// CI logs, so values that look like secrets are hidden.

import { isDeepStrictEqual } from "node:util";
import { isRecord } from "../../../base/encoding/try-parse-json.ts";
import { releaseId } from "../../shared/model/artifact.ts";
import { hideUrlPasswords, looksSecret } from "../../shared/model/looks-secret.ts";
import { specsDiffer } from "../../shared/model/spec-changes.ts";
import { changedSecrets } from "../../shared/model/spec-edits.ts";
import type { WorkerSpec } from "../../shared/model/worker-spec.ts";

/** The query of an artifact's URL may hold a signature. */
const urlQuery = /\?.+/s;
const maxText = 200;

type Variables = WorkerSpec["environment"];

/** Returns one line for each changed field. Without `before`, it lists a new worker's main fields. */
export function visibleChanges(before: WorkerSpec | undefined, spec: WorkerSpec): string[] {
  const isSecret = (name: string) =>
    [spec, before].some((it) => it && Object.hasOwn(it.secrets, name));
  const after = withoutSecrets(spec, isSecret, before);
  if (!before) {
    const { run, count, environment } = after;
    return differences({ environment: {} }, { run, count, environment }, "");
  }
  const changes = differences(withoutSecrets(before, isSecret), after, "");
  const hasOnlyHidden = changes.length === 0 && specsDiffer(before, spec);
  return hasOnlyHidden ? ["the password in a URL has changed"] : changes;
}

/**
 * Returns a warning for each way in which a rollback or a file changes the secrets. Both replace the
 * whole specification, so their user may not think of them.
 */
export function secretWarnings(
  before: WorkerSpec,
  spec: WorkerSpec,
  cause: "rollback" | "file",
): string[] {
  const effectOn = (name: string) => {
    if (Object.hasOwn(spec.secrets, name))
      return `${cause === "rollback" ? "restores earlier" : "sets other"} values of the secrets`;
    return Object.hasOwn(spec.environment, name)
      ? "makes plain variables of the secrets"
      : "removes the secrets";
  };
  const changed = changedSecrets(before, spec).filter(
    (name) => cause === "rollback" || Object.hasOwn(before.secrets, name),
  );
  return [...new Set(changed.map(effectOn))].map((effect) => {
    const names = changed.filter((name) => effectOn(name) === effect);
    return `Warning: the ${cause === "file" ? `file of ${spec.name}` : cause} ${effect} ${names.join(", ")}.`;
  });
}

/** Replaces secrets with a placeholder, which says whether the value differs from `before`. */
function withoutSecrets(
  spec: WorkerSpec,
  isSecret: (name: string) => boolean,
  before?: WorkerSpec,
): WorkerSpec {
  const hide = (value: string, old: string | undefined) =>
    old === undefined || old === value ? "(hidden)" : "(hidden, changed)";
  const hideAll = (environment: Variables = {}, old: Variables = {}) => {
    const oldVariables = new Map(Object.entries(old));
    const variables = Object.entries(environment).map(([name, value]) => {
      const isHidden = isSecret(name) || looksSecret(name, value);
      return [name, isHidden ? hide(value, oldVariables.get(name)) : value];
    });
    return Object.fromEntries(variables);
  };
  const processes = structuredClone(spec.processes);
  for (const [name, process] of Object.entries(processes ?? {})) {
    process.environment &&= hideAll(process.environment, before?.processes?.[name]?.environment);
  }
  const oldQuery = before?.artifact?.url?.match(urlQuery)?.[0];
  const artifact = spec.artifact && {
    ...spec.artifact,
    url: spec.artifact.url?.replace(urlQuery, (query) => `?${hide(query, oldQuery)}`),
  };
  const environment = hideAll(spec.environment, before?.environment);
  const text = JSON.stringify({ ...spec, artifact, environment, processes });
  // Commands and checks can contain URLs as well.
  return JSON.parse(text, (_, value) =>
    typeof value === "string" ? hideUrlPasswords(value) : value,
  );
}

/**
 * Returns one line for each field that differs, such as `run.command: ["node","a.js"] ->
 * ["node","b.js"]`.
 */
function differences(before: unknown, after: unknown, path: string): string[] {
  if (isDeepStrictEqual(before, after)) return [];
  if (path === "artifact.sha256") {
    const [from, to] = [before, after].map((sha256) => releaseId({ sha256: String(sha256) }));
    return [`release: ${from} -> ${to}`];
  }
  if (/^processes\.[^.]+$/.test(path) && !(before && after))
    return [`${path}: ${after ? "added" : "removed"}`];
  if (!isRecord(before) || !isRecord(after))
    return [`${path}: ${excerpts(before, after).join(" -> ")}`];
  const names = new Set([...Object.keys(before), ...Object.keys(after)]);
  return [...names].flatMap((name) =>
    differences(before[name], after[name], path === "" ? name : `${path}.${name}`),
  );
}

/** Shortens two long values to the part where they begin to differ. */
function excerpts(before: unknown, after: unknown): string[] {
  const [a = "none", b = "none"] = [before, after].map((value) => JSON.stringify(value));
  let common = 0;
  while (common < a.length && a[common] === b[common]) common++;
  const from = common < maxText ? 0 : common - maxText / 4;
  return [a, b].map((json) => {
    const [head, tail] = [from > 0, json.length > from + maxText].map((is) => (is ? "..." : ""));
    return `${head}${json.slice(from, from + maxText)}${tail}`;
  });
}
