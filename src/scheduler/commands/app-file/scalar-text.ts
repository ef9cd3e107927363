// Keeps YAML from converting the values that portal.yaml and worker files pass to a program.

import { type Document, isMap, isPair, visit } from "yaml";

/** Every scalar below one of these keys is text. */
export const textKeys = /^(environment|command|arguments|labels|artifact)$/;

/**
 * Keeps plain scalars as strings in fields that expect strings, so that 1.10, 0755 and True reach
 * the program as written.
 */
export function preserveScalarText(document: Document): void {
  const isOfTexts = (node: unknown, at: number, path: readonly unknown[]) =>
    isPair(node) &&
    !(isMap(node.value) && isProcessName(path, at)) &&
    (textKeys.test(String(node.key)) || (String(node.key) === "run" && !isMap(node.value)));
  visit(document, {
    Scalar(_, node, above) {
      if (
        node.value !== null &&
        node.type === "PLAIN" &&
        node.source !== "<<" &&
        above.some(isOfTexts)
      ) {
        node.value = node.source;
      }
    },
  });
}

/** Reports whether the pair `path[at]` is an entry of the field `processes`, and so not a field. */
function isProcessName(path: readonly unknown[], at: number): boolean {
  const parent = path[at - 2];
  return isPair(parent) && String(parent.key) === "processes" && !isProcessName(path, at - 2);
}
