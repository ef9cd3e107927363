// Converts a YAML or JSON document to keys. Nested names are joined with "/", and a list becomes one
// JSON value. It works on the syntax tree, because JavaScript's values would lose the written text
// of 01234, 1.10 and long integers.

import {
  isAlias,
  isMap,
  isScalar,
  isSeq,
  LineCounter,
  type Node,
  parseAllDocuments,
  visit,
  type YAMLMap,
} from "yaml";
import { tryParseJson } from "../../base/encoding/try-parse-json.ts";
import { FormatError } from "./json-list.ts";

export interface Setting {
  readonly key: string;
  readonly value: string;
  readonly line: number;
  /** True if the value is the written text of a null, such as "null" or "~". */
  readonly isNull?: boolean;
}

type Members = Map<string, { readonly name: Node; readonly value: unknown }>;

// Aliases can make a small document circular or exponentially large.
const maxDepth = 64;
const maxSteps = 1_000_000;
const maxCharacters = 32 * 1024 * 1024;

const plainTag = /^tag:yaml\.org,2002:(str|int|float|bool|null|map|seq|timestamp|merge)$/;

/** Throws a FormatError, which names the line but does not quote it. */
export function flattenSettings(text: string): Setting[] {
  try {
    return new SettingsTree(text).flatten();
  } catch (error) {
    // The parser is recursive and has no limit of its own.
    throw error instanceof RangeError ? new FormatError("it is nested too deeply") : error;
  }
}

class SettingsTree {
  readonly #lines = new LineCounter();
  readonly #aliasTargets = new Map<unknown, Node>();
  readonly #root: Node | null;
  #steps = 0;
  #characters = 0;

  constructor(text: string) {
    // The library's own checks of names and its lookup of aliases take quadratic time.
    const options = { schema: "core", uniqueKeys: false, prettyErrors: false };
    const documents = parseAllDocuments(text, { ...options, lineCounter: this.#lines });
    const [error] = "empty" in documents ? documents.errors : documents.flatMap((it) => it.errors);
    if (error) {
      const problem = `is not valid YAML (${error.message.replace(/(?<=\w): .*/s, "")})`;
      throw new FormatError(`line ${this.#lines.linePos(error.pos[0]).line} ${problem}`);
    }
    const [first, second] = documents.filter(
      ({ contents }) => !isScalar(contents) || contents.source !== "",
    );
    if (second)
      throw this.#error(second, "starts a second document, which needs a file of its own");
    this.#root = first?.contents ?? null;
    const anchors = new Map<string, Node>();
    visit(this.#root, {
      Node: (_, node) => {
        if (node.tag && !plainTag.test(node.tag))
          throw this.#error(node, "has an unsupported tag; quote a value that starts with !");
        if (node.anchor) anchors.set(node.anchor, node);
        if (!isAlias(node)) return;
        const target = anchors.get(node.source);
        if (!target)
          throw this.#error(node, "has an unknown alias; quote a value that starts with *");
        this.#aliasTargets.set(node, target);
      },
    });
  }

  flatten(): Setting[] {
    if (this.#root === null) return [];
    if (isMap(this.#root)) return [...this.#settingsOf(this.#root, "", 0)];
    const kind = isSeq(this.#root) ? "a list" : "a single value";
    throw new FormatError(`it is ${kind}, so it has no names that could become keys`);
  }

  *#settingsOf(map: YAMLMap, prefix: string, depth: number): Generator<Setting> {
    for (const [name, member] of this.#membersOf(map, depth)) {
      const key = this.#counted(prefix + name);
      if (key === "") throw this.#error(member.name, "has an empty name");
      const node = this.#resolve(member.value, depth);
      if (isMap(node) && node.items.length > 0) {
        yield* this.#settingsOf(node, `${key}/`, depth + 1);
      } else {
        const value = isMap(node) || isSeq(node) ? this.#jsonOf(node, depth) : this.#textOf(node);
        const isNull = isScalar(node) && node.value === null && value !== "";
        yield { key, value, line: this.#lineOf(member.name), isNull };
      }
    }
  }

  /** A mapping's own names override those from `<<`, among which the first one wins. */
  #membersOf(map: YAMLMap, depth: number): Members {
    const members: Members = new Map();
    const merged: unknown[] = [];
    for (const { key, value } of map.items) {
      const name = this.#resolve(key, depth);
      if (!isScalar(name))
        throw this.#error(map, "has a name that is not text; quote a value that starts with {");
      const text = this.#textOf(name);
      const earlier = members.get(text)?.name;
      if (earlier) throw this.#error(name, `repeats a name from line ${this.#lineOf(earlier)}`);
      if (text === "<<" && name.type === "PLAIN") merged.push(this.#resolve(value, depth));
      else members.set(text, { name, value });
    }
    for (const sources of merged) {
      for (const item of isSeq(sources) ? sources.items : [sources]) {
        const source = this.#resolve(item, depth);
        if (!isMap(source)) throw this.#error(map, "starts a mapping whose << is not a mapping");
        for (const [name, member] of this.#membersOf(source, depth + 1))
          if (!members.has(name)) members.set(name, member);
      }
    }
    return members;
  }

  #jsonOf(item: unknown, depth: number): string {
    const node = this.#resolve(item, depth);
    if (isSeq(node)) return `[${node.items.map((it) => this.#jsonOf(it, depth + 1)).join()}]`;
    if (isMap(node)) {
      const members = Array.from(
        this.#membersOf(node, depth),
        ([name, { value }]) => `${JSON.stringify(name)}:${this.#jsonOf(value, depth + 1)}`,
      );
      return `{${members.join()}}`;
    }
    const value = isScalar(node) ? node.value : null;
    if (value === null || typeof value === "boolean") return String(value);
    const text = this.#textOf(node);
    const isJsonNumber = typeof value === "number" && tryParseJson(text) !== undefined;
    return isJsonNumber ? text : JSON.stringify(text);
  }

  #textOf(node: unknown): string {
    return this.#counted(isScalar(node) ? (node.source ?? "") : "");
  }

  #resolve(node: unknown, depth: number): unknown {
    if (depth > maxDepth)
      throw new FormatError(`it has more than ${maxDepth} levels, or an alias contains itself`);
    if (++this.#steps > maxSteps) throw new FormatError("its aliases expand to too many values");
    return this.#aliasTargets.get(node) ?? node;
  }

  #counted(text: string): string {
    this.#characters += text.length;
    if (this.#characters > maxCharacters) throw new FormatError("it expands to more than 32 MiB");
    return text;
  }

  #lineOf(node: Pick<Node, "range">): number {
    return this.#lines.linePos(node.range?.[0] ?? 0).line;
  }

  #error(node: Pick<Node, "range">, problem: string): FormatError {
    return new FormatError(`line ${this.#lineOf(node)} ${problem}`);
  }
}
