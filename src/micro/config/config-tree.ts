// Configuration as a tree of plain objects, and how layers are put on top of each other. Names in variables and flags
// have no capitals and no certain separators: they are found among the names that the layers below have.

import { isThenable } from "../../base/encoding/strict-json.ts";

export interface ConfigTree {
  readonly [name: string]: unknown;
}

/** What one source says; a function where that depends on the layers below. */
export type ConfigLayer = ConfigTree | ((below: ConfigTree) => ConfigTree);

/** A value given as text, and the words of its name. */
export interface NamedText {
  readonly words: readonly string[];
  readonly text: string;
}

/** No configuration is deeper; what is, is cut off. */
const maxDepth = 32;

export function isTree(value: unknown): value is ConfigTree {
  if (typeof value !== "object" || value === null || Array.isArray(value)) return false;
  // A date, a URL or bytes have no names to merge: each is a value.
  if (ArrayBuffer.isView(value)) return false;
  const prototype: unknown = Object.getPrototypeOf(value);
  return prototype === null || prototype === Object.prototype || Object.keys(value).length > 0;
}

/** Why `value` is no configuration, if so. What an instance within it holds, such as a logger or a pool, is its own affair. */
export function flawIn(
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
    const flaw = flawIn(inner, path === "" ? name : `${path}.${name}`, [...above, value]);
    if (flaw !== undefined) return flaw;
  }
  return undefined;
}

/** Objects are merged name by name; everything else is replaced, lists too. */
export function merge(
  below: ConfigTree,
  above: ConfigTree,
  outer: readonly unknown[] = [],
): ConfigTree {
  const within = [...outer, above];
  const merged: Record<string, unknown> = { ...below };
  for (const [name, value] of Object.entries(above)) {
    // It would change what every object of the process is.
    if (name === "__proto__" || outer.length >= maxDepth || value === undefined) continue;
    const known = childOf(below, name);
    // A circle would be followed to the greatest depth, on each of its ways.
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

/** The value at "http.port"; the whole tree at "". */
export function valueAt(tree: ConfigTree, path: string): unknown {
  let value: unknown = tree;
  for (const name of path === "" ? [] : path.split(".")) value = childOf(value, name);
  return value;
}

/** A layer of texts, each where the layers below have that name, and of the type that they have there. */
export function layerOf(texts: readonly NamedText[]): ConfigLayer {
  return (below) => {
    let layer: ConfigTree = {};
    for (const { words, text } of texts) {
      const path = findPath(below, words);
      const known = path.reduce(childOf, below as unknown);
      const value = path.reduceRight(
        (inner: unknown, name) => ({ [name]: inner }),
        read(text, known),
      );
      if (isTree(value)) layer = merge(layer, value);
    }
    return layer;
  };
}

/** ["http", "max", "size"] is http.maxSize where there is such a name, else http.max.size. */
function findPath(below: ConfigTree, words: readonly string[]): string[] {
  const path: string[] = [];
  let node: unknown = below;
  for (let at = 0; at < words.length; ) {
    let found: string | undefined;
    let end = words.length;
    for (; end > at && found === undefined; end--) {
      const wanted = plain(words.slice(at, end).join(""));
      found = isTree(node) ? Object.keys(node).find((name) => plain(name) === wanted) : undefined;
    }
    const name = found ?? (words[at] as string);
    at = found === undefined ? at + 1 : end + 1;
    path.push(name);
    node = childOf(node, name);
  }
  return path;
}

/** `text` as the kind of value that `known` is. Without one, only lists and objects in JSON are no text. */
function read(text: string, known: unknown): unknown {
  if (typeof known === "number")
    return text.trim() === "" || Number.isNaN(Number(text)) ? text : Number(text);
  if (typeof known === "boolean") {
    const truths = new Map([
      ["true", true],
      ["1", true],
      ["yes", true],
      ["on", true],
      ["false", false],
      ["0", false],
      ["no", false],
      ["off", false],
    ]);
    return truths.get(text.trim().toLowerCase()) ?? text;
  }
  if (/^\s*[[{"]/.test(text)) {
    try {
      return JSON.parse(text);
    } catch {
      return text;
    }
  }
  if (!Array.isArray(known)) return text;
  const items = text.trim() === "" ? [] : text.split(",").map((item) => item.trim());
  return typeof known[0] === "number" ? items.map((item) => read(item, 0)) : items;
}

function childOf(node: unknown, name: string): unknown {
  return isTree(node) && Object.hasOwn(node, name) ? node[name] : undefined;
}

function plain(name: string): string {
  return name.toLowerCase().replaceAll(/[-_. ]/g, "");
}
