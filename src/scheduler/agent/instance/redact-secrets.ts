// Redacts the values of a worker's secrets from its messages, log lines and probe output. That text
// is visible to every user who can see the worker, and programs often print credentials that do not
// work.

import type { InstanceOptions } from "./types.ts";

const mask = "***";
/** Masking a shorter value, such as "1" or "on", would garble the text and reveal the value. */
const minValueLength = 4;
/** Shorter lines of a multi-line secret, such as brackets, are not redacted on their own. */
const minLineLength = 8;

export function redactSecrets(
  text: string,
  { spec, environment }: Pick<InstanceOptions, "spec" | "environment">,
): string {
  const values = Object.keys(spec.secrets)
    .map((variable) => (environment[variable] ?? "").trim())
    .filter((value) => value.length >= minValueLength);
  // A message often contains only one line of a multi-line secret.
  const lines = values
    .flatMap((value) => value.split("\n").map((line) => line.trim()))
    .filter((line) => line.length >= minLineLength);
  // Also redact the JSON-escaped and URL-encoded forms.
  const escaped = values.flatMap((value) => [
    JSON.stringify(value).slice(1, -1),
    encodeURIComponent(value),
  ]);
  return [...values, ...lines, ...escaped]
    .sort((a, b) => b.length - a.length)
    .reduce((rest, part) => rest.replaceAll(part, mask), text);
}
