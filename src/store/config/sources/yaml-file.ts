// Reads the YAML files of a server. Values stay the text that was written, and the setting that takes one says what it
// is: so `pre-vote: no` is false as in YAML 1.1, while a member may be called `no` or `007`.

import { readFileSync } from "node:fs";
import { isNode, isScalar, parseAllDocuments, visit } from "yaml";
import { EncodingError, parseTextFile } from "../../../base/text/decode-text-file.ts";
import { ConfigError, whyUnreadable } from "../config-error.ts";

export interface YamlFile {
  /** Those that are not empty: objects with keys in lower case, arrays, strings and null. Merge keys are resolved. */
  readonly documents: readonly unknown[];
  /** Keys that stand more than once in one mapping. The last one counts. */
  readonly repeatedKeys: readonly string[];
  /** Keys that a merge key after them brings again. The first one counts, as YAML says; for etcd the last one does. */
  readonly remergedKeys: readonly string[];
}

const maxMendedLines = 100;
const deepIndent = " ".repeat(32);

/** `flag` is who names the file. Throws ConfigError. */
export function readYamlFile(path: string, flag: string): YamlFile {
  let bytes: Buffer;
  try {
    bytes = readFileSync(path);
  } catch (error) {
    throw new ConfigError(`${flag} can not be read: ${whyUnreadable(error, path)}`, {
      hint: "Check the path and that this user may read the file.",
    });
  }
  try {
    return parseTextFile(bytes, path, parse);
  } catch (error) {
    if (error instanceof EncodingError) throw new ConfigError(error.message);
    throw new ConfigError(`${path} is not valid YAML: ${(error as Error).message.trimEnd()}`);
  }
}

function parse(text: string): YamlFile {
  // What is copied from a web page is laid out with no-break spaces, which would make a section's keys unknown ones.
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

/** etcd lets what is in brackets or quotes go on in lines that are not indented. Those are indented here, one by one. */
function parseDocuments(given: string) {
  let source = given;
  let firstError: Error | undefined;
  for (let mended = 0; mended <= maxMendedLines; mended++) {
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
