// Resolves the relative entries of PATH, such as .venv/bin, against a worker's directory. After a
// `cd`, the worker would otherwise run the system's `python` instead of its own.

import { delimiter, isAbsolute, resolve } from "node:path";
import type { WorkerSpec } from "../../shared/model/worker-spec.ts";

type Variables = Readonly<Record<string, string>>;

export function withAbsolutePath(variables: Variables, { directory }: WorkerSpec): Variables {
  if (directory === undefined || variables.PATH === undefined) return variables;
  // An empty entry and "." are meant to follow the current directory.
  const entries = variables.PATH.split(delimiter).map((entry) =>
    isAbsolute(entry) || !/^[.\\/]*\w/.test(entry) ? entry : resolve(directory, entry),
  );
  return { ...variables, PATH: entries.join(delimiter) };
}
