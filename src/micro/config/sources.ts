// Configuration sources: files, environment variables, flags, and keys in Portal or etcd. A plain
// object can supply defaults.

import { isUtf8 } from "node:buffer";
import { fileURLToPath } from "node:url";
import { parseDocument, parse as parseYaml, visit } from "yaml";
import { repeat } from "../../base/async/repeat.ts";
import { isThenable } from "../../base/encoding/strict-json.ts";
import { typeName } from "../../base/encoding/to-bytes.ts";
import { errorText } from "../../base/error-text.ts";
import { logTo } from "../../base/log/text-log.ts";
import { Kind } from "../../base/options/option-rules.ts";
import { Status, StatusError } from "../../base/status.ts";
import { decodeTextFile, EncodingError, parseTextFile } from "../../base/text/decode-text-file.ts";
import { ClientKeySource, type KeyspaceClient, LiveView } from "../../client/index.ts";
import { type Disk, systemDisk } from "../../io/disk/disk.ts";
import { readSmallFile } from "../../io/disk/text-file.ts";
import { readEnvironment } from "../../io/platform/environment.ts";
import { type Clock, systemClock } from "../../io/time/clock.ts";
import { waitAtMost } from "../../io/time/delay.ts";
import { type CommonOptions, ComponentRules, commonKinds } from "../component-rules.ts";
import { usageError } from "../usage-error.ts";
import {
  type ConfigLayer,
  type ConfigTree,
  findProblem,
  isTree,
  layerOf,
  type NamedText,
} from "./config-tree.ts";

/** Receives updates from a source. */
export interface SourceListener {
  /** Replaces all values of this source. */
  changed(layer: ConfigLayer): void;
  /** Reports that the source cannot be read. Its previous values stay in effect. */
  failed(error: unknown): void;
  /** Reports a value that was accepted but may not be what the user intended. */
  warned?(text: string): void;
}

/** A provider of configuration values. Implement it to add a source to `Config.open`. */
export interface ConfigSource {
  /** Describes the source in log lines, such as "the file app.yaml". */
  readonly name: string;
  /** Resolves to the current layer, and reports each change to `listener` until `signal` aborts. */
  open(listener: SourceListener, signal: AbortSignal): Promise<ConfigLayer>;
}

/** Controls how `fromFile` polls its file, and whether the file must exist. */
export interface FileSourceOptions {
  /** If true, a missing file counts as empty. */
  readonly isOptional?: boolean;
  /** Interval between checks for changes, in milliseconds. Default 5,000. */
  readonly checkMs?: number;
}

const fileRules = new ComponentRules<FileSourceOptions>("fromFile", {
  isOptional: Kind.any,
  checkMs: Kind.timeout,
});

/**
 * Returns a source that reads a JSON or YAML file, depending on its extension, and reloads it when
 * it changes.
 */
export function fromFile(
  file: string | URL,
  rawOptions: FileSourceOptions = {},
  dependencies: {
    /** A replacement for the file system, intended for tests. */
    readonly disk?: Disk;
    /** A replacement for the system clock, intended for tests. */
    readonly clock?: Clock;
  } = {},
): ConfigSource {
  const path = file instanceof URL ? fileURLToPath(file) : file;
  if (typeof path !== "string")
    throw usageError(`Cannot use ${typeName(path)} as a configuration file: pass its path`);
  const options = fileRules.read(rawOptions);
  const { disk = systemDisk, clock = systemClock } = dependencies;
  const read = async () => {
    const bytes = await readSmallFile(disk, path).catch((error: unknown) => {
      // Errors that occur after opening, such as reading a directory, do not include the path.
      if (error instanceof Error && !("path" in error)) error.message += ` '${path}'`;
      throw error;
    });
    if (bytes !== undefined) return bytes;
    if (options.isOptional && !(await disk.exists(path))) return Buffer.alloc(0);
    const what = `Cannot read the configuration file ${path}: it does not exist or is larger than 1 MiB`;
    throw new StatusError(Status.NOT_FOUND, what);
  };
  const open = async (listener: SourceListener, signal: AbortSignal) => {
    let last = await read();
    const layer = parseFile(path, last, listener);
    let reportedError: string | undefined;
    let isPolling = false;
    let wasEmpty = false;
    const poll = async () => {
      if (isPolling) return;
      isPolling = true;
      try {
        const bytes = await read();
        // A file is briefly empty or missing while an editor saves it.
        const mayBeMidSave = bytes.length === 0 && !wasEmpty;
        wasEmpty = bytes.length === 0;
        if (mayBeMidSave) return;
        const hasChanged = !bytes.equals(last) && !signal.aborted;
        last = bytes; // Remember invalid content too, so that it is reported only once.
        if (hasChanged) listener.changed(parseFile(path, bytes, listener));
        reportedError = undefined;
      } catch (error) {
        if (reportedError !== String(error)) listener.failed(error);
        reportedError = String(error);
      } finally {
        isPolling = false;
      }
    };
    const timer = repeat(clock, options.checkMs ?? 5_000, () => void poll());
    signal.addEventListener("abort", () => timer.cancel(), { once: true });
    return layer;
  };
  return { name: `the file ${path}`, open };
}

/**
 * Returns a source for the environment variables that start with `prefix`. With the prefix "APP_",
 * APP_HTTP_PORT sets http.port, or httpPort if the schema or an earlier source has that name.
 * `Config.open` warns of variables that match no setting.
 */
export function fromEnvironment(
  prefix: string,
  variables: Readonly<Record<string, string | undefined>> = readEnvironment(),
): ConfigSource {
  if (typeof prefix !== "string")
    throw usageError(
      `Cannot use ${typeName(prefix)} as the prefix of environment variables: pass a string such as "APP_"`,
    );
  const texts: NamedText[] = [];
  for (const [name, value] of Object.entries(variables)) {
    if (!name.startsWith(prefix) || value === undefined || value === null) continue;
    // A shell that sources a file with Windows line endings leaves a carriage return in the value.
    const text = String(value).replace(/\r$/, "");
    const words = name.slice(prefix.length).toLowerCase().split("_").filter(Boolean);
    // Without a prefix, most variables belong to other programs and deserve no warning.
    if (words.length > 0) texts.push({ words, text, variable: name, hasPrefix: prefix !== "" });
  }
  return { name: "the environment", open: async () => layerOf(texts) };
}

/**
 * Returns a source for flags such as `--http.port=80`, `--http-port 80` and `--verbose`. Other
 * arguments are ignored. `args` defaults to the process's arguments.
 */
export function fromFlags(args: readonly string[] = process.argv.slice(2)): ConfigSource {
  const texts: NamedText[] = [];
  for (let i = 0; i < args.length && args[i] !== "--"; i++) {
    const [, name, inline] = /^--([^=]+)(?:=(.*))?$/s.exec(args[i] as string) ?? [];
    if (name === undefined) continue;
    const next = args[i + 1];
    const hasNext = inline === undefined && next !== undefined && !next.startsWith("--");
    if (hasNext) i++;
    const text = inline ?? (hasNext ? next : "true");
    texts.push({ words: name.split(/[.-]/).filter(Boolean), text, isNextArgument: hasNext });
  }
  return { name: "the flags", open: async () => layerOf(texts) };
}

/** Selects the keys that `fromKeys` reads. */
export interface KeySourceOptions {
  /**
   * The key prefix. With "/config/greeter/", the key "/config/greeter/http/port" sets http.port.
   */
  readonly prefix: string;
  /** Timeout for the initial read, in milliseconds. Default 10,000. */
  readonly timeoutMs?: number;
  /** A replacement for the system clock, intended for tests. */
  readonly clock?: Clock;
}

const rules = new ComponentRules<KeySourceOptions & CommonOptions>("fromKeys", {
  prefix: Kind.text,
  timeoutMs: Kind.timeout,
  ...commonKinds,
});

/**
 * Returns a source that watches keys in Portal or etcd. Closing the Config does not close the
 * client.
 */
export function fromKeys(client: KeyspaceClient, options: KeySourceOptions): ConfigSource;
/** @deprecated Use `fromKeys(client, options)`. */
export function fromKeys(
  options: KeySourceOptions,
  dependencies: {
    /** The client that reads and watches the keys. */
    readonly client: KeyspaceClient;
    /** A replacement for the system clock, intended for tests. */
    readonly clock?: Clock;
  },
): ConfigSource;
export function fromKeys(first: object, second: object): ConfigSource {
  const options = rules.readArguments("client", first, second);
  const { client, prefix, timeoutMs = 10_000, clock = systemClock } = options;
  if (prefix === undefined) {
    const text =
      'Cannot read configuration from keys without a prefix: pass { prefix: "/config/app/" }';
    throw new StatusError(Status.INVALID_ARGUMENT, text);
  }
  const name = `the keys under ${prefix}`;
  const open = async (listener: SourceListener, signal: AbortSignal) => {
    let isReady = false;
    const failed = (line: string) => isReady && listener.failed(line);
    const log = logTo({ warn: failed, error: failed });
    const read = () => {
      const texts: NamedText[] = [];
      for (const { key, value } of view.under(prefix).values()) {
        const words = wordsOf(key, prefix);
        if (words.length === 0) continue;
        try {
          texts.push({ words, text: textOf(key, value) });
        } catch (error) {
          listener.failed(error);
        }
      }
      return layerOf(texts);
    };
    const onChange = () => isReady && listener.changed(read());
    const store = new ClientKeySource(client);
    const view = new LiveView(
      { prefixes: [prefix], bytesMax: 1 << 20, onChange },
      { store, clock, log },
    );
    signal.addEventListener("abort", () => void view.close(), { once: true });
    await waitAtMost(clock, timeoutMs, view.ready);
    if (view.revision === 0) {
      await view.close();
      const why =
        view.failure === undefined ? "Check that the store is reachable" : errorText(view.failure);
      const what = `Cannot read ${name}: there was no answer in ${timeoutMs} ms. ${why}`;
      throw new StatusError(Status.UNAVAILABLE, what, { cause: view.failure });
    }
    isReady = true;
    return read();
  };
  return { name, open };
}

/**
 * Splits a key into path segments. Returns none for "/config/shopping/a" under the prefix
 * "/config/shop", because that key belongs to another program.
 */
function wordsOf(key: string, prefix: string): readonly string[] {
  const rest = key.slice(prefix.length);
  const isWithinWord = /[\p{L}\p{N}]$/u.test(prefix) && /^[\p{L}\p{N}]/u.test(rest);
  return isWithinWord ? [] : rest.split("/").filter(Boolean);
}

/**
 * Decodes a value like a text file, because values are often uploaded from files. Throws
 * EncodingError.
 */
function textOf(key: string, value: Uint8Array): string {
  const text = Buffer.from(value).toString();
  const isPlain = isUtf8(value) && !text.startsWith("\uFEFF");
  return isPlain ? text : decodeTextFile(value, `the key ${key}`);
}

export function fromObject(tree: ConfigTree): ConfigSource {
  const isList = Symbol.iterator in Object(tree);
  if (isThenable(tree) || isList || Object(tree) !== tree) {
    const text = `Cannot use ${typeName(tree)} as configuration: pass an object, or a source such as fromFile(path)`;
    throw new StatusError(Status.INVALID_ARGUMENT, text);
  }
  const problem = findProblem(tree);
  if (problem !== undefined) throw usageError(`Cannot use the object as configuration: ${problem}`);
  return { name: "the defaults", open: async () => tree };
}

function parseFile(path: string, bytes: Buffer, listener: SourceListener): ConfigTree {
  const formatAdvice = /\.(json|ya?ml)$/i.test(path) ? "" : " (only JSON and YAML are supported)";
  let tree: unknown;
  try {
    // The YAML parser accepts JSON too, but JSON.parse has better error messages.
    const isJson = path.endsWith(".json");
    tree = parseTextFile(bytes, path, (text): unknown => {
      const parsed: unknown =
        isJson && text.trim() !== "" ? JSON.parse(text) : parseYaml(text, { merge: true });
      const rounded = roundedIntegerIn(text);
      // This is only a warning, because such a number often means "no limit".
      if (rounded !== undefined)
        listener.warned?.(
          `${rounded} is too large for a number and was rounded; quote it to keep all its digits`,
        );
      return parsed;
    });
  } catch (error) {
    if (error instanceof EncodingError) throw error;
    const why = error instanceof Error ? error.message.split("\n")[0] : String(error);
    const what = `Cannot read the configuration file ${path}: ${why}${formatAdvice}`;
    throw new StatusError(Status.INVALID_ARGUMENT, what, { cause: error });
  }
  if (tree === null || tree === undefined) return {};
  const problem = isTree(tree)
    ? findProblem(tree)
    : `expected an object at the top level, but found ${typeName(tree)}`;
  if (problem === undefined) return tree as ConfigTree;
  const what = `Cannot use the configuration file ${path}: ${problem}${formatAdvice}`;
  throw new StatusError(Status.INVALID_ARGUMENT, what);
}

/**
 * Returns the first integer in a JSON or YAML text that a JavaScript number cannot represent
 * exactly.
 */
function roundedIntegerIn(text: string): bigint | undefined {
  if (!/\d{16}/.test(text)) return undefined;
  let found: bigint | undefined;
  visit(parseDocument(text, { intAsBigInt: true }), {
    Scalar(_, { value }) {
      if (typeof value === "bigint" && String(Number(value)) !== String(value)) found ??= value;
    },
  });
  return found;
}
