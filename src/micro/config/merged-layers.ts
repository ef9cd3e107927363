// One state of a configuration's sources. It remembers which values were given as text, so that they
// can take their names and types from a schema without changing the order of the layers.

import { isDeepStrictEqual } from "node:util";
import {
  type ConfigLayer,
  type ConfigTree,
  merge,
  mergeAll,
  normalizeName,
  type PlacedText,
  placeTexts,
  treeOf,
  valueAt,
} from "./config-tree.ts";
import { declaredPath, fitText } from "./fit-text.ts";
import { type Shape, shapesAt, shapesOf } from "./schema-shape.ts";
import type { VariableOrigin } from "./variable-origins.ts";

interface Layer {
  readonly tree: ConfigTree;
  /** The texts from which `tree` was built, if its source provides texts. */
  readonly texts: readonly PlacedText[] | undefined;
  readonly hasValuesBelow: boolean;
}

/** Maximum number of paths whose value is cached. Further ones are computed on every read. */
const maxCachedPaths = 10_000;

export class MergedLayers {
  readonly #layers: Layer[] = [];
  readonly #tree: ConfigTree = {};
  readonly #cache = new Map<string, { readonly schema: unknown; readonly value: unknown }>();

  constructor(layers: readonly ConfigLayer[]) {
    for (const layer of layers) {
      const texts = placeTexts(layer, this.#tree);
      const tree = typeof layer !== "function" ? layer : texts ? treeOf(texts) : layer(this.#tree);
      this.#layers.push({ tree, texts, hasValuesBelow: Object.keys(this.#tree).length > 0 });
      this.#tree = merge(this.#tree, tree);
    }
  }

  /** Returns the value at a dotted path as input for `schema`. It does not validate the value. */
  valueFor(path: string, schema: unknown): unknown {
    if (schema === undefined) return valueAt(this.#tree, path);
    const cached = this.#cache.get(path);
    if (cached?.schema === schema) return cached.value;
    const value = valueAt(this.#fitted(path, schema), path);
    if (this.#cache.size < maxCachedPaths) this.#cache.set(path, { schema, value });
    return value;
  }

  /**
   * Lists the variables that name no setting of the schema. Where the schema allows any name, the
   * lower layers define the settings. If neither offers a name, every variable is acceptable.
   */
  unmatchedVariables(schema: unknown = {}): string[] {
    const root = shapesOf(schema);
    const hasNames = root.some(({ fields }) => fields !== undefined);
    return this.#layers.flatMap(({ texts = [], hasValuesBelow }) =>
      texts.flatMap((text) => {
        if (text.variable === undefined || !text.hasPrefix || declaredPath(text, root)) return [];
        const isKept = shapesAt(root, text.path).length > 0;
        return isKept && (text.isKnown || !(hasNames || hasValuesBelow)) ? [] : [text.variable];
      }),
    );
  }

  /** Lists the variables that are in effect for a schema at `path`. */
  variablesFor(path: string, schema: unknown): VariableOrigin[] {
    const root = shapesFromRoot(path, schema);
    const tree = this.#fitted(path, schema);
    return this.#layers.flatMap(({ texts = [] }) =>
      texts.flatMap((text) => {
        const { variable } = text;
        if (variable === undefined) return [];
        return fitText(text, root)
          .filter((one) => isDeepStrictEqual(valueAt(tree, one.path.join(".")), one.value))
          .map((one) => ({ variable, path: one.path.join(".") }));
      }),
    );
  }

  /** Merges the layers for a schema at `path`. Values outside that path may be missing. */
  #fitted(path: string, schema: unknown): ConfigTree {
    const root = shapesFromRoot(path, schema);
    const wanted = normalizeName(path);
    let hasChanged = false;
    const trees = this.#layers.map(({ tree, texts }) => {
      if (texts === undefined) return tree;
      const related = texts.filter(
        ({ name }) => name.startsWith(wanted) || wanted.startsWith(name),
      );
      const settings = related.flatMap((text) => fitText(text, root));
      hasChanged ||=
        related.some((text, at) => text !== settings[at]) || settings.length > related.length;
      return treeOf(settings);
    });
    return hasChanged ? mergeAll(trees) : this.#tree;
  }
}

/** Describes a whole configuration that has `schema` at `path`. */
function shapesFromRoot(path: string, schema: unknown): readonly Shape[] {
  const names = path === "" ? [] : path.split(".");
  const enclose = (inner: unknown, name: string) => ({
    type: "object",
    properties: { [name]: inner },
  });
  return shapesOf(names.reduceRight(enclose, schema));
}
