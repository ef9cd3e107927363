// Gives a variable, flag or key the name and type that a schema declares. The lower layers have
// already given it a name and a type, and each of them stays if the schema can use it.

import {
  maxDepth,
  normalizeName,
  type PlacedText,
  readText,
  type Setting,
  splitName,
} from "./config-tree.ts";
import { hasShape, type Shape, shapesAt, shapesOf } from "./schema-shape.ts";

/** Returns the settings that a text makes under a schema, or the text itself if nothing changes. */
export function fitText(placed: PlacedText, root: readonly Shape[]): readonly Setting[] {
  const { path, text } = placed;
  const shapes = shapesAt(root, path);
  const isCoerced = shapes.some((shape) => shape.isCoerced);
  const value = isCoerced ? placed.value : read(placed, placed.value, shapes);
  const inPlace = value === placed.value ? placed : { path, value };
  const isKept = shapes.length > 0;
  // Compose passes an unset variable as an empty one, which must not replace the schema's default.
  if (text === "") return isKept ? [inPlace] : emptyGroup(path, root);
  const declared = isKept && placed.isKnown ? undefined : declaredPath(placed, root);
  if (declared === undefined || declared.every((name, at) => name === path[at])) return [inPlace];
  const renamed = {
    path: declared,
    value: read(placed, readText(text, undefined), shapesAt(root, declared)),
  };
  // If the schema keeps undeclared names, the program may read either path.
  return isKept ? [inPlace, renamed] : [renamed];
}

/**
 * Shortens an undeclared path to its declared group. A strict schema would refuse the rest of the path,
 * but the schema may require the group.
 */
function emptyGroup(path: readonly string[], root: readonly Shape[]): Setting[] {
  const depth = path.findIndex((_, at) => shapesAt(root, path.slice(0, at + 1)).length === 0);
  return depth > 0 ? [{ path: path.slice(0, depth), value: {} }] : [];
}

/** Returns the path of the schema's setting that a text names, if there is one. */
export function declaredPath(placed: PlacedText, root: readonly Shape[]): string[] | undefined {
  // One segment of a key may name several levels, as in DB_HOST or db.host.
  const parts = placed.words.flatMap(splitName);
  if (Math.max(placed.words.length, parts.length) > maxDepth) return undefined;
  const whole = findNames(root, placed.path) ?? findNames(root, placed.words);
  return whole ?? (parts.length > placed.words.length ? findNames(root, parts) : undefined);
}

/** Prefers exact and short names, so that a path that is already declared maps to itself. */
function findNames(shapes: readonly Shape[], words: readonly string[]): string[] | undefined {
  const [first] = words;
  if (first === undefined) return [];
  const names = [...new Set(shapes.flatMap(({ fields = {} }) => Object.keys(fields)))];
  const choices = names.includes(first) ? [{ name: first, count: 1 }] : [];
  for (let count = 1; count <= words.length; count++) {
    const wanted = normalizeName(words.slice(0, count).join(""));
    for (const name of names)
      if (name !== first && normalizeName(name) === wanted) choices.push({ name, count });
  }
  const isRecord = shapes.some(({ type, fields }) => type === "object" && fields === undefined);
  if (isRecord) choices.push({ name: first, count: 1 });
  for (const { name, count } of choices) {
    const rest = findNames(shapesAt(shapes, [name]), words.slice(count));
    if (rest !== undefined) return [name, ...rest];
  }
  return undefined;
}

/** Like `convert`, but a boolean flag is true if the argument after it is not a boolean. */
function read(placed: PlacedText, value: unknown, shapes: readonly Shape[]): unknown {
  const converted = convert(placed.text, value, shapes);
  const isBare = placed.isNextArgument && !hasShape(shapes, converted) && hasShape(shapes, true);
  return isBare ? true : converted;
}

/** Returns `value` if it has one of the types, and otherwise a reading of `text` that has. */
function convert(text: string, value: unknown, shapes: readonly Shape[]): unknown {
  const lists = shapes.filter(({ type }) => type === "array");
  if (hasShape(shapes, value)) return value;
  const isJson = /^\s*[[{"]/.test(text);
  const items = lists.flatMap(({ rest }) => shapesOf(rest));
  // The schema may convert the items of a list itself.
  const isCoerced = items.some((shape) => shape.isCoerced);
  if (Array.isArray(value) && lists.length > 0 && (isJson || isCoerced)) return value;
  const integer = /^\s*-?\d{1,100}\s*$/.test(text) ? BigInt(text) : undefined;
  const isRounded = integer !== undefined && !Number.isSafeInteger(Number(integer));
  const readings = [text, isRounded ? text : readText(text, 0), readText(text, true), integer];
  if (isJson) readings.push(readText(text, undefined));
  const found = readings.find((reading) => reading !== undefined && hasShape(shapes, reading));
  if (found !== undefined || isJson || lists.length === 0) return found ?? value;
  const scalars = items.filter(({ type }) => type !== "array");
  return (readText(text, []) as string[]).map((item) => convert(item, item, scalars));
}
