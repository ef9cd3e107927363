// Keeps YAML from converting the values that portal.yaml and worker files pass to a program.

import { type Alias, type Document, isAlias, isMap, isPair, type Node, visit } from "yaml";

/** Every scalar below one of these keys is text. */
export const textKeys = /^(environment|command|arguments|labels|artifact)$/;

/** Bounds the expansion of aliases that are nested or refer to themselves. */
const maxCopiedNodes = 50_000;
const maxDepth = 100;

/**
 * Keeps plain scalars as strings in fields that expect strings, so that 1.10, 0755 and True reach
 * the program as written. That includes the scalars that such a field gets through an alias.
 */
export function preserveScalarText(document: Document): void {
  const isOfTexts = (node: unknown, at: number, path: readonly unknown[]) =>
    isPair(node) &&
    !(isMap(node.value) && isProcessName(path, at)) &&
    (textKeys.test(String(node.key)) || (String(node.key) === "run" && !isMap(node.value)));
  const targets = targetsOfAliases(document);
  let copiedNodes = 0;
  visit(document, {
    // The anchor may also be used where a number is needed, so the alias is replaced with a copy.
    Alias(_, alias, above) {
      const target = above.some(isOfTexts) && targets.get(alias);
      if (!target) return undefined;
      const copy = target.clone() as Node;
      const originals = aliasesIn(target);
      for (const [at, inner] of aliasesIn(copy).entries())
        targets.set(inner, targets.get(originals[at] as Alias));
      visit(copy, {
        Node(_, node) {
          delete node.anchor;
          if (++copiedNodes > maxCopiedNodes || above.length > maxDepth)
            throw new Error("its anchors expand to too many values");
        },
      });
      return copy;
    },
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

/** `Alias.resolve` searches the whole document each time, which takes quadratic time as it grows. */
function targetsOfAliases(document: Document): Map<Alias, Node | undefined> {
  const [anchors, targets] = [new Map<string, Node>(), new Map<Alias, Node | undefined>()];
  visit(document, {
    Node(_, node) {
      if (isAlias(node)) targets.set(node, anchors.get(node.source));
      else if (node.anchor) anchors.set(node.anchor, node);
    },
  });
  return targets;
}

function aliasesIn(node: Node): Alias[] {
  const aliases: Alias[] = [];
  visit(node, { Alias: (_, alias) => void aliases.push(alias) });
  return aliases;
}

/** Reports whether the pair `path[at]` is an entry of the field `processes`, and so not a field. */
function isProcessName(path: readonly unknown[], at: number): boolean {
  const parent = path[at - 2];
  return isPair(parent) && String(parent.key) === "processes" && !isProcessName(path, at - 2);
}
