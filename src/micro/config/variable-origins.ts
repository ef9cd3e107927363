// Names the environment variable behind a validation issue. The program's author may not know that the
// variable exists, because a platform such as Kubernetes adds its own.

import type { StandardSchemaV1 } from "@standard-schema/spec";
import { valueAt } from "./config-tree.ts";

/** An environment variable, and the dotted path of the value that it sets. */
export interface VariableOrigin {
  readonly variable: string;
  readonly path: string;
}

/**
 * Extends the message of an issue that a schema has reported for `input`, which is the value at `path`.
 * It names the variable that sets the invalid value. If the value is missing, it names a variable that
 * sets another value of its group, because that variable may have made an optional group required.
 */
export function withOrigin(
  issue: StandardSchemaV1.Issue,
  { path, input }: { readonly path: string; readonly input: unknown },
  origins: readonly VariableOrigin[],
): StandardSchemaV1.Issue {
  const keys = Array.from(issue.path ?? [], (one) =>
    String(typeof one === "object" ? one.key : one),
  );
  const names = path === "" ? keys : [path, ...keys];
  const isMissing = valueAt({ input }, ["input", ...keys].join(".")) === undefined;
  const scope = (isMissing ? names.slice(0, -1) : names).join(".");
  const origin = origins.find((one) => isWithin(scope, one.path) || isWithin(one.path, scope));
  if (origin === undefined) return issue;
  const message = `${issue.message} (the variable ${origin.variable} sets ${origin.path})`;
  return { message, path: issue.path };
}

function isWithin(path: string, outer: string): boolean {
  return `${path}.`.startsWith(`${outer}.`);
}
