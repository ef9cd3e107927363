// A service's configuration, merged from several sources that may change at run time. Later sources
// override earlier ones. An invalid change is logged and ignored, so the last valid value stays in
// effect.

import { isDeepStrictEqual } from "node:util";
import type { StandardSchemaV1 } from "@standard-schema/spec";
import { Wakeup } from "../../base/async/wakeup.ts";
import { typeName } from "../../base/encoding/to-bytes.ts";
import type { Logger } from "../../base/log/logger.ts";
import { warningLog } from "../../base/log/text-log.ts";
import { checkSchema, validValue } from "../../base/options/check-message.ts";
import { Kind } from "../../base/options/option-rules.ts";
import { Status, StatusError } from "../../base/status.ts";
import { systemClock } from "../../io/time/clock.ts";
import { ComponentRules } from "../component-rules.ts";
import { asUsageError, usageError } from "../usage-error.ts";
import { type ConfigLayer, type ConfigTree, isTree, valueAt } from "./config-tree.ts";
import { MergedLayers } from "./merged-layers.ts";
import { schemasAt } from "./schemas-at.ts";
import { type ConfigSource, fromObject } from "./sources.ts";
import { withOrigin } from "./variable-origins.ts";

/** The validation and logging of `Config.open`. */
export interface ConfigOptions {
  /**
   * The schema of the whole configuration. Variables, flags and keys take their names and types from
   * it. A change that violates it is ignored.
   */
  readonly schema?: StandardSchemaV1;
  /** The logger that reports ignored changes and unmatched variables. */
  readonly log?: Logger;
}

/** Maximum number of paths whose last valid value is remembered. */
const maxPaths = 10_000;

const rules = new ComponentRules<ConfigOptions>("Config.open", {
  schema: Kind.any,
  log: Kind.object,
});

/**
 * Layered configuration that follows changes in its sources.
 *
 * ```ts
 * const config = await Config.open([
 *   { http: { port: 8080 } },
 *   fromFile("greeter.yaml", { isOptional: true }),
 *   fromEnvironment("GREETER_"),
 *   fromKeys(client, { prefix: "/config/greeter/" }),
 * ]);
 * const port = config.get("http.port", z.number());
 * ```
 */
export class Config implements AsyncDisposable {
  readonly #schema: StandardSchemaV1 | undefined;
  readonly #log: Logger;
  readonly #stop = new AbortController();
  readonly #changed = new Wakeup();
  /** The last valid value of each path, before the schema transformed it. */
  readonly #lastValid = new Map<string, unknown>();
  #layers: ConfigLayer[] = [];
  #merged = new MergedLayers([]);
  #tree: ConfigTree = {};
  /** True if `#tree` is the output of the whole schema. */
  #isConverted = false;
  #version = 0;
  #last: Promise<void> = Promise.resolve();

  private constructor(options: ConfigOptions, log: Logger) {
    this.#schema = options.schema;
    this.#log = log;
  }

  /**
   * Reads and merges the sources. Later sources override earlier ones. Rejects if a source cannot
   * be read or the result is invalid.
   */
  static async open(
    sources: readonly (ConfigSource | ConfigTree)[],
    rawOptions: ConfigOptions = {},
    dependencies: {
      /** The logger to use if the options have none. Default: process warnings. */
      readonly log?: Logger;
    } = {},
  ): Promise<Config> {
    if (!Array.isArray(sources)) {
      throw usageError(
        `Cannot use ${typeName(sources)} as the sources of a configuration: pass an array`,
      );
    }
    const options = rules.read(rawOptions);
    checkSchema("The schema of the configuration", options.schema);
    const log = (options.log ?? dependencies.log ?? warningLog(systemClock, "warn")).named(
      "config",
    );
    const config = new Config(options, log);
    try {
      // Skip absent sources, as in `isLive ? fromKeys(...) : undefined`.
      const present = sources.filter(Boolean);
      await config.#read(present.map((source) => (isSource(source) ? source : fromObject(source))));
      return config;
    } catch (error) {
      await config.close();
      throw error;
    }
  }

  /**
   * Returns the value at a dotted path such as "http.port", or the whole tree for "", as parsed by
   * `schema`. If the current value is invalid, returns the last valid value that was read from this
   * path. Throws FAILED_PRECONDITION if there is none.
   */
  get<Schema extends StandardSchemaV1>(
    path: string,
    schema: Schema,
  ): StandardSchemaV1.InferOutput<Schema>;
  /** Returns the value at a dotted path without checking it, or undefined if there is none. */
  get(path: string): unknown;
  get(path: string, schema?: StandardSchemaV1): unknown {
    if (schema === undefined) return valueAt(this.#tree, path);
    checkSchema(`The schema for ${path}`, schema);
    const value = this.#valueFor(path, schema);
    if (this.#hasApplied(path, schema)) return value;
    try {
      const valid = this.#validate(path, schema, value);
      this.#rememberValid(path, value);
      return valid;
    } catch (error) {
      if (!this.#lastValid.has(path) || !(error instanceof StatusError)) throw asUsageError(error);
      this.#log.error("invalid value, keeping the last valid one", { path, error });
      return this.#validate(path, schema, this.#lastValid.get(path));
    }
  }

  /**
   * Yields the current value and then each new value, skipping invalid ones. Ends when `signal`
   * aborts or the Config is closed.
   */
  async *watch<Schema extends StandardSchemaV1>(
    path: string,
    schema?: Schema,
    options: {
      /** Ends the iteration when it aborts. */
      readonly signal?: AbortSignal;
    } = {},
  ): AsyncGenerator<StandardSchemaV1.InferOutput<Schema>, void> {
    checkSchema(`The schema for ${path}`, schema);
    const { signal } = options;
    let previous: { readonly value: unknown } | undefined;
    let version = -1;
    while (!signal?.aborted && !this.#stop.signal.aborted) {
      if (version === this.#version) {
        await this.#changed.waitAtMost(systemClock, undefined, { signal });
        continue;
      }
      version = this.#version;
      const value = await this.#valid(path, schema);
      if (value === undefined || (previous && isDeepStrictEqual(previous.value, value.value)))
        continue;
      previous = value;
      yield value.value as StandardSchemaV1.InferOutput<Schema>;
    }
  }

  /** Stops watching the sources. The current values remain readable. */
  async close(): Promise<void> {
    this.#stop.abort();
    this.#changed.wake();
    await this.#last;
  }

  /** Calls `close` at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async #read(sources: readonly ConfigSource[]): Promise<void> {
    const { signal } = this.#stop;
    const early: (() => void)[] = [];
    let isOpen = false;
    const opened = sources.map((source, at) => {
      const changed = (layer: ConfigLayer) => {
        if (isOpen) this.#replace(at, layer, source);
        else early.push(() => this.#replace(at, layer, source));
      };
      const failed = (error: unknown) =>
        this.#log.error("a source cannot be read, keeping its last values", {
          source: source.name,
          error,
        });
      const warned = (text: string) => this.#log.warn(text, { source: source.name });
      return source.open({ changed, failed, warned }, signal);
    });
    this.#layers = await Promise.all(opened);
    const merged = new MergedLayers(this.#layers);
    const variables = merged.unmatchedVariables(this.#schema).join(", ");
    if (variables !== "") {
      const advice = "correct their names, or declare them in the schema or the defaults";
      this.#log.warn(`some environment variables match no known setting; ${advice}`, { variables });
    }
    await this.#apply(merged);
    isOpen = true;
    for (const replace of early) replace();
  }

  /**
   * Replaces a layer. Changes are applied one at a time, because validation may be asynchronous.
   */
  #replace(at: number, layer: ConfigLayer, source: ConfigSource): void {
    this.#last = this.#last.then(async () => {
      this.#layers[at] = layer;
      try {
        await this.#apply(new MergedLayers(this.#layers));
        this.#version++;
        this.#changed.wake();
      } catch (error) {
        this.#log.error("ignoring an invalid change", { source: source.name, error });
      }
    });
  }

  /** Makes `merged` the current state. Rejects without a change if it is invalid. */
  async #apply(merged: MergedLayers): Promise<void> {
    const tree = merged.valueFor("", this.#schema) as ConfigTree;
    const checked = await this.#validateAsync("", this.#schema, tree, merged);
    this.#isConverted = isTree(checked);
    this.#tree = isTree(checked) ? checked : tree;
    this.#merged = merged;
  }

  /** The schema of a single read supplies names and types only if there is no whole schema. */
  #valueFor(path: string, schema: StandardSchemaV1 | undefined): unknown {
    return this.#schema ? valueAt(this.#tree, path) : this.#merged.valueFor(path, schema);
  }

  async #valid(
    path: string,
    schema: StandardSchemaV1 | undefined,
  ): Promise<{ readonly value: unknown } | undefined> {
    const value = this.#valueFor(path, schema);
    if (schema && this.#hasApplied(path, schema)) return { value };
    try {
      const valid = await this.#validateAsync(path, schema, value, this.#merged);
      if (schema) this.#rememberValid(path, value);
      return { value: valid };
    } catch (error) {
      this.#log.error("invalid value, keeping the last valid one", { path, error });
      return undefined;
    }
  }

  #validate(path: string, schema: StandardSchemaV1, value: unknown): unknown {
    const result = schema["~standard"].validate(value);
    if (result instanceof Promise) throw new TypeError(`The schema of ${path} is asynchronous`);
    return this.#outputOf(result, { path, schema, input: value }, this.#merged);
  }

  async #validateAsync(
    path: string,
    schema: StandardSchemaV1 | undefined,
    value: unknown,
    merged: MergedLayers,
  ): Promise<unknown> {
    if (schema === undefined) return value;
    const result = await schema["~standard"].validate(value);
    return this.#outputOf(result, { path, schema, input: value }, merged);
  }

  /** Returns the output of a schema, or throws its issues with the variables that caused them. */
  #outputOf(
    result: StandardSchemaV1.Result<unknown>,
    checked: { readonly path: string; readonly schema: StandardSchemaV1; readonly input: unknown },
    merged: MergedLayers,
  ): unknown {
    if (result.issues === undefined) return result.value;
    const { path, schema } = checked;
    const origins = merged.variablesFor(this.#schema ? "" : path, this.#schema ?? schema);
    const issues = Array.from(result.issues, (issue) => withOrigin(issue, checked, origins));
    return validValue({ issues }, Status.FAILED_PRECONDITION, describe(path));
  }

  /** Reports whether `schema` has already converted the value, as part of the whole schema. */
  #hasApplied(path: string, schema: StandardSchemaV1): boolean {
    if (!this.#isConverted || valueAt(this.#tree, path) === undefined) return false;
    return schemasAt(this.#schema, path).includes(schema);
  }

  #rememberValid(path: string, value: unknown): void {
    if (this.#lastValid.size < maxPaths || this.#lastValid.has(path))
      this.#lastValid.set(path, value);
  }
}

function isSource(source: ConfigSource | ConfigTree): source is ConfigSource {
  return typeof source.open === "function";
}

function describe(path: string): string {
  return path === ""
    ? "The configuration is not valid"
    : `The configuration of ${path} is not valid`;
}
