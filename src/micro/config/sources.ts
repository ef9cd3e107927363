// Where configuration comes from: files, environment variables, flags, and keys of Portal or etcd. A plain object is a
// source too, for defaults.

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
import { type Clock, systemClock } from "../../io/time/clock.ts";
import { waitAtMost } from "../../io/time/delay.ts";
import { mistake } from "../mistakes.ts";
import { PartRules, type Surroundings, surroundings } from "../part-rules.ts";
import { requiredFirst } from "../required-first.ts";
import {
  type ConfigLayer,
  type ConfigTree,
  flawIn,
  isTree,
  layerOf,
  type NamedText,
} from "./config-tree.ts";

/** Hears of a source. */
export interface SourceListener {
  changed(layer: ConfigLayer): void;
  /** It can not be used; what it said before stays. */
  failed(error: unknown): void;
  /** It is used, but may not say what was meant. */
  warned?(text: string): void;
}

export interface ConfigSource {
  /** As in "the file app.yaml". */
  readonly name: string;
  /** Resolves to its layer now, and tells of every change until `signal` aborts. */
  open(listener: SourceListener, signal: AbortSignal): Promise<ConfigLayer>;
}

export interface FileSourceOptions {
  /** It need not be there. */
  readonly isOptional?: boolean;
  /** How often it is looked whether it has changed. Default 5,000. */
  readonly checkMs?: number;
}

const fileRules = new PartRules<FileSourceOptions>("fromFile", {
  isOptional: Kind.any,
  checkMs: Kind.timeout,
});

/** A file in JSON or YAML, as its name says. Read again when it changes. */
export function fromFile(
  file: string | URL,
  given: FileSourceOptions = {},
  dependencies: { readonly disk?: Disk; readonly clock?: Clock } = {},
): ConfigSource {
  const path = file instanceof URL ? fileURLToPath(file) : file;
  if (typeof path !== "string")
    throw mistake(`Cannot use ${typeName(path)} as a configuration file: give its path`);
  const options = fileRules.read(given);
  const { disk = systemDisk, clock = systemClock } = dependencies;
  const read = async () => {
    const bytes = await readSmallFile(disk, path).catch((error: unknown) => {
      // The system does not name a file that it has opened, such as a folder.
      if (error instanceof Error && !("path" in error)) error.message += ` '${path}'`;
      throw error;
    });
    if (bytes !== undefined) return bytes;
    if (options.isOptional && !(await disk.exists(path))) return Buffer.alloc(0);
    const what = `Cannot read the configuration file ${path}: it is not there, or has more than 1 MiB`;
    throw new StatusError(Status.NOT_FOUND, what);
  };
  const open = async (listener: SourceListener, signal: AbortSignal) => {
    let last = await read();
    const layer = parseFile(path, last, listener);
    let told: string | undefined;
    let isLooking = false;
    let wasEmpty = false;
    const look = async () => {
      if (isLooking) return;
      isLooking = true;
      try {
        const bytes = await read();
        // A file that is being saved is empty, or missing, for a moment.
        const mayBeSaved = bytes.length === 0 && !wasEmpty;
        wasEmpty = bytes.length === 0;
        if (mayBeSaved) return;
        const isNews = !bytes.equals(last) && !signal.aborted;
        last = bytes; // Also when it is wrong: that is told once.
        if (isNews) listener.changed(parseFile(path, bytes, listener));
        told = undefined;
      } catch (error) {
        if (told !== String(error)) listener.failed(error);
        told = String(error);
      } finally {
        isLooking = false;
      }
    };
    const timer = repeat(clock, options.checkMs ?? 5_000, () => void look());
    signal.addEventListener("abort", () => timer.cancel(), { once: true });
    return layer;
  };
  return { name: `the file ${path}`, open };
}

/** Variables that begin with `prefix`: with "APP_", APP_HTTP_PORT is http.port. */
export function fromEnvironment(
  prefix: string,
  variables: Readonly<Record<string, string | undefined>> = process.env,
): ConfigSource {
  if (typeof prefix !== "string")
    throw mistake(
      `Cannot use ${typeName(prefix)} as the prefix of variables: give one such as "APP_"`,
    );
  const texts: NamedText[] = [];
  for (const [name, value] of Object.entries(variables)) {
    if (!name.startsWith(prefix) || value === undefined || value === null) continue;
    // A shell leaves that of a file with the line ends of Windows.
    const text = String(value).replace(/\r$/, "");
    const words = name.slice(prefix.length).toLowerCase().split("_").filter(Boolean);
    if (words.length > 0) texts.push({ words, text });
  }
  return { name: "the environment", open: async () => layerOf(texts) };
}

/** `--http.port=80`, `--http-port 80`, `--verbose`. Default: those of the process. What is no flag is left alone. */
export function fromFlags(args: readonly string[] = process.argv.slice(2)): ConfigSource {
  const texts: NamedText[] = [];
  for (let i = 0; i < args.length && args[i] !== "--"; i++) {
    const [, name, given] = /^--([^=]+)(?:=(.*))?$/s.exec(args[i] as string) ?? [];
    if (name === undefined) continue;
    const next = args[i + 1];
    const hasNext = given === undefined && next !== undefined && !next.startsWith("--");
    if (hasNext) i++;
    const text = given ?? (hasNext ? next : "true");
    texts.push({ words: name.split(/[.-]/).filter(Boolean), text });
  }
  return { name: "the flags", open: async () => layerOf(texts) };
}

export interface KeySourceOptions {
  /** "/config/greeter/": the key "/config/greeter/http/port" is http.port. */
  readonly prefix: string;
  /** How long the first reading may take. Default 10,000. */
  readonly timeoutMs?: number;
  readonly clock?: Clock;
}

const rules = new PartRules<KeySourceOptions & Surroundings>("fromKeys", {
  prefix: Kind.text,
  timeoutMs: Kind.timeout,
  ...surroundings,
});

/** Keys of Portal or etcd; changes count at once. The client stays open. */
export function fromKeys(client: KeyspaceClient, options: KeySourceOptions): ConfigSource;
/** @deprecated Use `fromKeys(client, options)`. */
export function fromKeys(
  options: KeySourceOptions,
  dependencies: { readonly client: KeyspaceClient; readonly clock?: Clock },
): ConfigSource;
export function fromKeys(first: object, second: object): ConfigSource {
  const options = requiredFirst<KeySourceOptions & { readonly client: KeyspaceClient }>(
    "client",
    first,
    second,
    rules,
  );
  const { client, prefix, timeoutMs = 10_000, clock = systemClock } = options;
  if (prefix === undefined) {
    const text = 'Cannot read keys as configuration: give { prefix: "/config/app/" }';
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
        view.failure === undefined
          ? "Look whether the store can be reached"
          : errorText(view.failure);
      const what = `Cannot read ${name}: there was no answer in ${timeoutMs} ms. ${why}`;
      throw new StatusError(Status.UNAVAILABLE, what, { cause: view.failure });
    }
    isReady = true;
    return read();
  };
  return { name, open };
}

/** None for "/config/shopping/a" under "/config/shop": that is another program's. */
function wordsOf(key: string, prefix: string): readonly string[] {
  const rest = key.slice(prefix.length);
  const isWithinWord = /[\p{L}\p{N}]$/u.test(prefix) && /^[\p{L}\p{N}]/u.test(rest);
  return isWithinWord ? [] : rest.split("/").filter(Boolean);
}

/** Values are often put from files. Throws EncodingError. */
function textOf(key: string, value: Uint8Array): string {
  const text = Buffer.from(value).toString();
  const isPlain = isUtf8(value) && !text.startsWith("\uFEFF");
  return isPlain ? text : decodeTextFile(value, `the key ${key}`);
}

export function fromObject(tree: ConfigTree): ConfigSource {
  const isList = Symbol.iterator in Object(tree);
  if (isThenable(tree) || isList || Object(tree) !== tree) {
    const text = `Cannot use ${typeName(tree)} as configuration: give an object, or a source such as fromFile(path)`;
    throw new StatusError(Status.INVALID_ARGUMENT, text);
  }
  const flaw = flawIn(tree);
  if (flaw !== undefined) throw mistake(`Cannot use the object as configuration: ${flaw}`);
  return { name: "the defaults", open: async () => tree };
}

function parseFile(path: string, bytes: Buffer, listener: SourceListener): ConfigTree {
  const formatAdvice = /\.(json|ya?ml)$/i.test(path) ? "" : " (only JSON and YAML are read)";
  let tree: unknown;
  try {
    // JSON is YAML as well, but its errors are told better by its own parser.
    const isJson = path.endsWith(".json");
    tree = parseTextFile(bytes, path, (text): unknown => {
      const parsed: unknown =
        isJson && text.trim() !== "" ? JSON.parse(text) : parseYaml(text, { merge: true });
      const rounded = roundedIntegerIn(text);
      // No refusal: such a number often stands for "no limit".
      if (rounded !== undefined)
        listener.warned?.(
          `${rounded} is too large for a number, and is rounded; in quotes it keeps its digits`,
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
  const flaw = isTree(tree) ? flawIn(tree) : `it has no names with values, but ${typeName(tree)}`;
  if (flaw === undefined) return tree as ConfigTree;
  const what = `Cannot use the configuration file ${path}: ${flaw}${formatAdvice}`;
  throw new StatusError(Status.INVALID_ARGUMENT, what);
}

/** The first integer in JSON or YAML that no number holds exactly. */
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
