// Finds the first error in a JSON or YAML document. The page loads this module on demand.

import { type Document, isAlias, isMap, isNode, isScalar, parseAllDocuments, visit } from "yaml";

const maxMessageLength = 200;

export interface SyntaxProblem {
  readonly message: string;
  /** The position in the text, if the parser reports one. */
  readonly offset: number | undefined;
}

export function findSyntaxError(text: string, syntax: "json" | "yaml"): SyntaxProblem | undefined {
  const problem = syntax === "json" ? findJsonError(text) : findYamlError(text);
  return problem && { ...problem, message: problem.message.slice(0, maxMessageLength) };
}

function findJsonError(text: string): SyntaxProblem | undefined {
  try {
    JSON.parse(text);
    return undefined;
  } catch (error) {
    // Browsers report the position only as a part of the message, and not for every error.
    const { message } = error as Error;
    const [, cause = message, position] = /^(.*) at position (\d+)/s.exec(message) ?? [];
    return { message: cause, offset: position === undefined ? undefined : Number(position) };
  }
}

function findYamlError(text: string): SyntaxProblem | undefined {
  try {
    // The library's own check for duplicate keys takes quadratic time.
    for (const document of parseAllDocuments(text, { prettyErrors: false, uniqueKeys: false })) {
      const [error] = document.errors;
      const problem = error
        ? { message: error.message, offset: error.pos[0] }
        : checkNodes(document);
      if (problem) return problem;
    }
    return undefined;
  } catch (error) {
    // Extremely deep nesting overflows the stack.
    return { message: (error as Error).message, offset: undefined };
  }
}

/** Finds a duplicate key or an alias without an anchor. Aliases are never expanded. */
function checkNodes(document: Document): SyntaxProblem | undefined {
  const anchors = new Set<string>();
  let problem: SyntaxProblem | undefined;
  visit(document, (_, node) => {
    if (isAlias(node) && !anchors.has(node.source)) {
      problem = { message: `The alias *${node.source} has no anchor`, offset: node.range?.[0] };
    }
    if (isNode(node) && node.anchor) anchors.add(node.anchor);
    const names = new Set<unknown>();
    for (const { key } of isMap(node) ? node.items : []) {
      // A mapping may have several merge keys.
      if (!isScalar(key) || key.source === "<<") continue;
      if (names.has(key.value)) {
        problem ??= { message: `The key "${key.source}" is repeated`, offset: key.range?.[0] };
      }
      names.add(key.value);
    }
    return problem ? visit.BREAK : undefined;
  });
  return problem;
}
