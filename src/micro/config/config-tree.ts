// Represents configuration as a tree of plain objects, and merges its layers. Names of environment
// variables and flags have no reliable case or separators, so they are matched against the names in
// the lower layers.

import { isThenable } from "../../base/encoding/strict-json.ts";
import { tryParseJson } from "../../base/encoding/try-parse-json.ts";

/** Configuration values as nested plain objects. */
export interface ConfigTree {
  readonly [name: string]: unknown;
}

/** The values from one source. It is a function if they depend on the lower layers. */
export type ConfigLayer = ConfigTree | ((below: ConfigTree) => ConfigTree);

/** A string value, with its name split into words. */
export interface NamedText {
  readonly words: readonly string[];
  readonly text: string;
  /** The environment variable that holds the text. */
  readonly variable?: string;
  /** True if the variable has the program's prefix, and should therefore match a setting. */
  readonly hasPrefix?: boolean;
  /** True if the text is the argument after a flag, so that it may not be the flag's value. */
  readonly isNextArgument?: boolean;
}

/** A value and its place in the tree. */
export interface Setting {
  readonly path: readonly string[];
  readonly value: unknown;
}

/** A string value, with the path and type that the lower layers give it. */
export interface PlacedText extends NamedText, Setting {
  /** The whole name, without case and separators. */
  readonly name: string;
  /** True if a lower layer has a value at the path. */
  readonly isKnown: boolean;
}

const textsKey = Symbol("texts");
const separators = /[-_. ]/g;

/** Maximum nesting depth. Deeper values are dropped. */
export const maxDepth = 32;

export function isTree(value: unknown): value is ConfigTree {
  if (typeof value !== "object" || value === null || Array.isArray(value)) return false;
  // A date, URL or byte array is a single value and is not merged.
  if (ArrayBuffer.isView(value)) return false;
  const prototype: unknown = Object.getPrototypeOf(value);
  return prototype === null || prototype === Object.prototype || Object.keys(value).length > 0;
}

/**
 * Returns the reason why `value` is not valid configuration, if any. Nested class instances, such
 * as a logger or a pool, are not inspected.
 */
export function findProblem(
  value: unknown,
  path = "",
  above: readonly unknown[] = [],
): string | undefined {
  if (isThenable(value)) return `${path} is a promise; await it first`;
  if (above.includes(value)) return `${path} contains itself`;
  if (!isTree(value) || above.length >= maxDepth) return undefined;
  const prototype: unknown = Object.getPrototypeOf(value);
  if (above.length > 0 && prototype !== null && prototype !== Object.prototype) return undefined;
  for (const [name, inner] of Object.entries(value)) {
    const problem = findProblem(inner, path === "" ? name : `${path}.${name}`, [...above, value]);
    if (problem !== undefined) return problem;
  }
  return undefined;
}

/** Merges objects recursively. Any other value, including an array, replaces the lower one. */
export function merge(
  below: ConfigTree,
  above: ConfigTree,
  outer: readonly unknown[] = [],
): ConfigTree {
  const within = [...outer, above];
  const merged: Record<string, unknown> = { ...below };
  for (const [name, value] of Object.entries(above)) {
    // Skip "__proto__" to prevent prototype pollution.
    if (name === "__proto__" || outer.length >= maxDepth || value === undefined) continue;
    const known = childOf(below, name);
    // Do not follow a cycle, which would be expanded to the maximum depth along every path.
    const isMerged = isTree(value) && !within.includes(value);
    merged[name] = isMerged ? merge(isTree(known) ? known : {}, value, within) : value;
  }
  return merged;
}

export function mergeAll(layers: readonly ConfigLayer[]): ConfigTree {
  let tree: ConfigTree = {};
  for (const layer of layers) tree = merge(tree, typeof layer === "function" ? layer(tree) : layer);
  return tree;
}

/** Returns the value at a dotted path such as "http.port", or the whole tree for "". */
export function valueAt(tree: ConfigTree, path: string): unknown {
  let value: unknown = tree;
  for (const name of path === "" ? [] : path.split(".")) value = childOf(value, name);
  return value;
}

/**
 * Builds a layer from strings. Each string takes the name and type of the matching value in the
 * lower layers.
 */
export function layerOf(texts: readonly NamedText[]): ConfigLayer {
  const layer = (below: ConfigTree) => treeOf(texts.map((text) => place(text, below)));
  return Object.assign(layer, { [textsKey]: texts });
}

/** Returns the strings of a layer that `layerOf` has built, or undefined for any other layer. */
export function placeTexts(layer: ConfigLayer, below: ConfigTree): PlacedText[] | undefined {
  const texts = (layer as { readonly [textsKey]?: readonly NamedText[] })[textsKey];
  return texts?.map((text) => place(text, below));
}

export function treeOf(settings: readonly Setting[]): ConfigTree {
  let tree: ConfigTree = {};
  for (const { path, value } of settings) {
    const branch = path.reduceRight((inner: unknown, name) => ({ [name]: inner }), value);
    if (isTree(branch)) tree = merge(tree, branch);
  }
  return tree;
}

function place(named: NamedText, below: ConfigTree): PlacedText {
  const path = findPath(below, named.words);
  const known = path.reduce(childOf, below as unknown);
  const name = normalizeName(named.words.join(""));
  return { ...named, name, path, value: readText(named.text, known), isKnown: known !== undefined };
}

/**
 * Maps words to a path. For example, ["http", "max", "size"] becomes http.maxSize if that name
 * exists, and otherwise http.max.size.
 */
function findPath(below: ConfigTree, words: readonly string[]): string[] {
  const path: string[] = [];
  let node: unknown = below;
  for (let at = 0; at < words.length; ) {
    let found: string | undefined;
    let end = words.length;
    for (; end > at && found === undefined; end--) {
      const wanted = normalizeName(words.slice(at, end).join(""));
      found = isTree(node)
        ? Object.keys(node).find((name) => normalizeName(name) === wanted)
        : undefined;
    }
    const name = found ?? (words[at] as string);
    at = found === undefined ? at + 1 : end + 1;
    path.push(name);
    node = childOf(node, name);
  }
  return path;
}

/**
 * Converts `text` to the type of `known`. Without a known type, it parses only JSON arrays, objects
 * and quoted strings.
 */
export function readText(text: string, known: unknown): unknown {
  if (typeof known === "number")
    return text.trim() === "" || Number.isNaN(Number(text)) ? text : Number(text);
  if (typeof known === "boolean") {
    const word = text.trim().toLowerCase();
    if (["true", "1", "yes", "on"].includes(word)) return true;
    return ["false", "0", "no", "off"].includes(word) ? false : text;
  }
  // A string such as a password may happen to look like an array or an object.
  if ((typeof known === "string" ? /^\s*"/ : /^\s*[[{"]/).test(text)) {
    return tryParseJson(text) ?? text;
  }
  if (!Array.isArray(known)) return text;
  const items = text.trim() === "" ? [] : text.split(",").map((item) => item.trim());
  return typeof known[0] === "number" ? items.map((item) => readText(item, 0)) : items;
}

function childOf(node: unknown, name: string): unknown {
  return isTree(node) && Object.hasOwn(node, name) ? node[name] : undefined;
}

export function normalizeName(name: string): string {
  return name.toLowerCase().replaceAll(separators, "");
}

export function splitName(name: string): string[] {
  return name.split(separators).filter(Boolean);
}
