// What a worker's own programs say of themselves, and what its checks print, is shown to all who may see the worker: as is,
// but for the values of its secrets, which programs like to name when they do not work.

import type { InstanceOptions } from "./types.ts";

const HIDDEN = "***";
/** Shorter lines of a value with several are brackets and the like. */
const minLine = 8;

export function hideSecrets(
  text: string,
  { spec, environment }: Pick<InstanceOptions, "spec" | "environment">,
): string {
  const values = Object.keys(spec.secrets).map((variable) => (environment[variable] ?? "").trim());
  // Most texts have one line, of a value that may have more.
  const lines = values
    .flatMap((value) => value.split("\n").map((line) => line.trim()))
    .filter((line) => line.length >= minLine);
  // As they stand in a line of JSON, and in a URL.
  const escaped = values.flatMap((value) => [
    JSON.stringify(value).slice(1, -1),
    encodeURIComponent(value),
  ]);
  return [...values, ...lines, ...escaped]
    .filter((part) => part !== "")
    .sort((a, b) => b.length - a.length)
    .reduce((rest, part) => rest.replaceAll(part, HIDDEN), text);
}
