// Finds the mutants of a JavaScript module, samples them, and rewrites the module with one mutant or
// with probes. A probe keeps the module's behaviour and reports when its mutant would have differed.
import { createHash } from "node:crypto";
import { parseAst } from "rolldown/parseAst";

const swappedOperators = {
  "<": "<=",
  "<=": "<",
  ">": ">=",
  ">=": ">",
  "===": "!==",
  "!==": "===",
  "+": "-",
  "-": "+",
  "*": "/",
  "/": "*",
};

/**
 * Returns the mutants of a module, outer ones first. An id depends on the mutated text but not on
 * its position, so most edits elsewhere in the file keep it.
 */
export function mutantsOf(path, text) {
  const occurrences = new Map();
  return [...changesBelow(parseAst(text), text)].map(({ node, replacement, probe }) => {
    const { start, end } = node;
    const original = text.slice(start, end);
    const name = digest(path, original, replacement);
    occurrences.set(name, (occurrences.get(name) ?? 0) + 1);
    const id = digest(name, occurrences.get(name));
    return { id, path, start, end, original, replacement, probe: probe(`mutantDiffers("${id}")`) };
  });
}

/** Returns `count` of the mutants, in their order. A larger sample contains every smaller one. */
export function sample(mutants, seed, count) {
  const ranks = mutants.map(({ id }) => digest(seed, id));
  const chosen = new Set(ranks.toSorted().slice(0, count));
  return mutants.filter((_, index) => chosen.has(ranks[index]));
}

export function withMutant(text, { start, end, replacement }) {
  return text.slice(0, start) + replacement + text.slice(end);
}

/** Adds probes that call the global `mutantDiffers(id)`. The mutants must be in their order. */
export function withProbes(text, mutants) {
  const characters = text.split("");
  for (const { start, end, probe } of mutants.toReversed()) {
    if (probe.operator) characters.fill("", ...probe.operator)[probe.operator[0]] = ",";
    characters[start] = probe.before + characters[start];
    characters[end - 1] += probe.after;
  }
  return characters.join("");
}

export function digest(...values) {
  return createHash("sha256").update(JSON.stringify(values)).digest("hex").slice(0, 12);
}

function* changesBelow(node, text) {
  // An assertion never fails in correct code, so no test can notice that it has become weaker.
  if (/^(?:assert|unreachable)$/.test((node.expression || node).callee?.name)) return;
  yield* changesOf(node, text);
  for (const child of Object.values(node).flat()) {
    if (typeof child?.type === "string") yield* changesBelow(child, text);
  }
}

function changesOf(node, text) {
  switch (node.type) {
    case "IfStatement":
    case "ConditionalExpression":
      return [forced(node.test, true), forced(node.test, false)];
    case "LogicalExpression":
      if (node.operator === "??") return [];
      return [node.left, node.right].map((side) => forced(side, node.operator === "&&"));
    case "BinaryExpression":
      return node.operator in swappedOperators ? [swapped(node, text)] : [];
    case "Literal":
      return typeof node.value === "boolean" ? [forced(node, !node.value)] : [];
    case "ExpressionStatement":
      return node.expression.callee?.type === "Super" ? [] : [deleted(node)];
    default:
      return [];
  }
}

function forced(node, value) {
  // The mutant also drops the expression's side effects, so it may differ despite an equal value.
  const differs = mayHaveEffects(node) ? "true" : `value !== ${value}`;
  const probe = (report) => ({
    before: `((value) => (${differs} && ${report}, value))(`,
    after: ")",
  });
  return { node, replacement: String(value), probe };
}

function mayHaveEffects(node) {
  if (/^(?:Call|New|Assignment|Update|Await|Yield)Expression$/.test(node.type)) return true;
  return Object.values(node)
    .flat()
    .some((child) => typeof child?.type === "string" && mayHaveEffects(child));
}

function swapped(node, text) {
  const { operator } = node;
  const other = swappedOperators[operator];
  const start = text.indexOf(operator, node.left.end);
  const end = start + operator.length;
  const probe = (report) => ({
    before: `((a, b) => ((a ${operator} b) !== (a ${other} b) && ${report}, a ${operator} b))(`,
    operator: [start, end],
    after: ")",
  });
  const replacement = text.slice(node.start, start) + other + text.slice(end, node.end);
  return { node, replacement, probe };
}

function deleted(node) {
  return { node, replacement: ";", probe: (report) => ({ before: `{ ${report}; `, after: " }" }) };
}
