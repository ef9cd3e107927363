// Reads the server's YAML files. Scalars stay strings, and each setting interprets its own value.
// That way `pre-vote: no` is false, as in YAML 1.1, while a member can still be named `no` or
// `007`.

import { isNode, isScalar, parseAllDocuments, visit } from "yaml";
import { EncodingError, parseTextFile } from "../../../base/text/decode-text-file.ts";
import { ConfigError, readFlagFile } from "../config-error.ts";

export interface YamlFile {
  /**
   * The non-empty documents, made of objects with lowercase keys, arrays, strings and null. Merge
   * keys are resolved.
   */
  readonly documents: readonly unknown[];
  /** Keys that appear more than once in a mapping. The last value wins. */
  readonly repeatedKeys: readonly string[];
  /**
   * Keys that a later merge key sets again. The explicit value wins, as YAML specifies, whereas
   * etcd uses the merged one.
   */
  readonly remergedKeys: readonly string[];
}

const maxReindentedLines = 100;
const deepIndent = " ".repeat(32);

/**
 * Reads and parses a file. Throws a ConfigError. `flag` is the flag that named the file, for use in
 * messages.
 */
export function readYamlFile(path: string, flag: string): YamlFile {
  const bytes = readFlagFile(path, flag);
  try {
    return parseTextFile(bytes, path, parse);
  } catch (error) {
    if (error instanceof EncodingError) throw new ConfigError(error.message);
    throw new ConfigError(`${path} is not valid YAML: ${(error as Error).message.trimEnd()}`);
  }
}

function parse(text: string): YamlFile {
  // Text copied from a web page is often indented with no-break spaces, which YAML would treat as
  // part of a key.
  const source = text.replace(/(?:^|(?<=:))[ \u00a0]+/gm, (blanks) => " ".repeat(blanks.length));
  const repeatedKeys: string[] = [];
  const remergedKeys: string[] = [];
  const documents = parseDocuments(source).map((document): unknown => {
    visit(document, {
      Map(_, { items }) {
        const seen = new Set<string>();
        for (const { key, value } of items) {
          if (isScalar(key) && key.source === "<<" && isNode(value)) {
            const merged = [value.toJS(document)].flat().flatMap((one) => Object.keys(one ?? {}));
            remergedKeys.push(...merged.filter((name) => seen.has(name)));
          }
          if (!isScalar(key) || typeof key.value !== "string") continue;
          const name = key.value.toLowerCase();
          if (seen.has(name)) repeatedKeys.push(name);
          seen.add(name);
          key.value = name;
        }
      },
    });
    return document.toJS();
  });
  return { documents: documents.filter((one) => one !== null), repeatedKeys, remergedKeys };
}

/**
 * Parses the documents, tolerating bracketed or quoted values that continue on unindented lines, as
 * etcd does. Each such line is indented in turn and the parse is retried. Only the parser's message
 * distinguishes these errors from others with the same code.
 */
function parseDocuments(original: string) {
  let source = original;
  let firstError: Error | undefined;
  for (let reindented = 0; reindented <= maxReindentedLines; reindented++) {
    const documents = parseAllDocuments(source, {
      schema: "failsafe",
      customTags: ["null"],
      merge: true,
      uniqueKeys: false,
      logLevel: "error",
    });
    const [error] = documents.flatMap(({ errors }) => errors);
    if (error === undefined) return documents;
    firstError ??= error;
    if (!/sufficiently indented|closing .quote/.test(error.message)) break;
    const [at] = error.pos;
    const rest = source.slice(at);
    if (rest.trim() === "") break;
    source = source.slice(0, at) + rest.replace(/\S/, `${deepIndent}$&`);
  }
  throw firstError;
}
