// Splits a JSON document that contains one long list of objects, so that each object can be parsed
// separately. `JSON.parse` on the whole document cannot bound its memory, does not report the line
// of an error, and quotes the surrounding text, which may be a secret.

import { tryParseJson } from "../../base/encoding/try-parse-json.ts";

/** A problem with the contents of a file. The message is a clause that names the place. */
export class FormatError extends Error {
  override readonly name = "FormatError";
}

export interface JsonList {
  /** The parsed document, with the list left empty. */
  readonly envelope: unknown;
  /** The unparsed objects of the list. Each iteration scans the text, so they take no memory. */
  readonly items: Iterable<JsonItem>;
}

interface JsonItem {
  readonly text: string;
  readonly line: number;
}

const maxEnvelopeLength = 256 * 1024;
/** Limits the members and nested values of one object, and so the memory to parse it. */
const maxItemValues = 64;

/**
 * Splits the first list in `text`, whose line endings must be "\n". A document without a list has
 * no items. Throws a FormatError.
 */
export function splitJsonList(text: string, maxItems: number): JsonList {
  const scanner = new Scanner(text);
  if (!/[[{]/.test(scanner.peek())) {
    throw new FormatError(`it is not a JSON object or list (line ${scanner.line})`);
  }
  if (!scanner.enterList()) return { envelope: parseEnvelope(text, text), items: [] };
  const head = text.slice(0, scanner.at);
  let count = 0;
  for (const _ of scanner.readItems()) {
    if (++count > maxItems) {
      throw new FormatError(`it has more than ${maxItems.toLocaleString("en")} keys`);
    }
  }
  const items = {
    [Symbol.iterator]() {
      const again = new Scanner(text);
      again.enterList();
      return again.readItems();
    },
  };
  return { envelope: parseEnvelope(head + text.slice(scanner.at), text), items };
}

/** Throws a FormatError that names the line of the first syntax error, if `text` has one. */
export function checkSyntax(text: string, firstLine = 1): void {
  const scanner = new Scanner(text);
  scanner.line = firstLine;
  scanner.checkValue(0);
  scanner.expect("", "the end of the file");
}

function parseEnvelope(text: string, document: string): unknown {
  if (text.length > maxEnvelopeLength) {
    checkSyntax(document);
    throw new FormatError("most of it is not part of a list of keys");
  }
  try {
    return JSON.parse(text);
  } catch (error) {
    checkSyntax(document);
    throw error;
  }
}

class Scanner {
  readonly #text: string;
  line = 1;
  at = 0;

  constructor(text: string) {
    this.#text = text;
  }

  /** Skips whitespace and returns the next character, or "" at the end of the text. */
  peek(): string {
    for (; ; this.at++) {
      const character = this.#text.charAt(this.at);
      if (character === "\n") this.line++;
      else if (character !== " " && character !== "\t") return character;
    }
  }

  /** Moves past the opening bracket of the first list. Returns false if there is no list. */
  enterList(): boolean {
    while (this.peek() !== "[") {
      if (this.peek() === "") return false;
      this.#skipToken();
    }
    this.at++;
    return true;
  }

  /** Yields the objects of the list, and stops at its closing bracket. */
  *readItems(): Generator<JsonItem, void> {
    for (let isFirst = true; this.peek() !== "]"; isFirst = false) {
      if (!isFirst) this.expect(",", "a comma or the end of the list");
      yield this.#readObject();
    }
  }

  /** Moves past one value and validates it. This is slow, so it only serves to locate an error. */
  checkValue(depth: number): void {
    const close = { "{": "}", "[": "]" }[this.peek()];
    if (close === undefined) return this.#checkScalar();
    if (depth > maxItemValues) throw this.#unexpected("fewer levels of nesting");
    this.at++;
    for (let isFirst = true; this.peek() !== close; isFirst = false) {
      if (!isFirst) this.expect(",", `a comma or "${close}"`);
      if (close === "}") {
        if (this.peek() !== '"') throw this.#unexpected("a name in double quotes");
        this.#checkScalar();
        this.expect(":", "a colon");
      }
      this.checkValue(depth + 1);
    }
    this.at++;
  }

  expect(character: string, description: string): void {
    if (this.peek() !== character) throw this.#unexpected(description);
    this.at++;
  }

  /** Skips a whole string, or any other single character. */
  #skipToken(): void {
    const text = this.#text;
    if (text[this.at++] !== '"') return;
    for (let at = this.at; at < text.length; at++) {
      const character = text[at];
      if (character === "\\") at++;
      else if (character === "\n") throw this.#unexpected("a closing quotation mark");
      else if (character === '"') {
        this.at = at + 1;
        return;
      }
    }
    this.at = text.length;
  }

  #checkScalar(): void {
    const start = this.at;
    if (this.#text[start] === '"') this.#skipToken();
    else while (/[\w.+-]/.test(this.#text.charAt(this.at))) this.at++;
    if (tryParseJson(this.#text.slice(start, this.at)) === undefined)
      throw this.#unexpected("a JSON value");
  }

  #readObject(): JsonItem {
    if (this.peek() !== "{") throw this.#unexpected("an object with a key and a value");
    const [start, line] = [this.at, this.line];
    let [depth, values] = [0, 0];
    do {
      const character = this.peek();
      if (character === "") throw this.#unexpected("a closing brace");
      if (character === "{" || character === "[") depth++;
      else if (character === "}" || character === "]") depth--;
      else if (character === ",") values++;
      if (values + depth > maxItemValues) {
        throw new FormatError(`the object on line ${line} is not closed, or has too many fields`);
      }
      this.#skipToken();
    } while (depth > 0);
    return { text: this.#text.slice(start, this.at), line };
  }

  #unexpected(expected: string): FormatError {
    if (this.at >= this.#text.length) return new FormatError(`it is cut off at line ${this.line}`);
    const isComment = ["//", "/*"].some((start) => this.#text.startsWith(start, this.at));
    const cause = isComment
      ? "JSON does not allow comments, so remove them"
      : `expected ${expected}`;
    return new FormatError(`line ${this.line} is not valid: ${cause}`);
  }
}
