// Splits a JSON document that contains one long list of objects, so that each object can be parsed
// separately. `JSON.parse` on the whole document cannot bound its memory, does not report the line
// of an error, and quotes the surrounding text, which may be a secret.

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
  if (!/[[{]/.test(scanner.peek())) throw new FormatError("it is not a JSON object or list");
  if (!scanner.enterList()) return { envelope: parseEnvelope(text), items: [] };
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
  return { envelope: parseEnvelope(head + text.slice(scanner.at)), items };
}

function parseEnvelope(text: string): unknown {
  if (text.length > maxEnvelopeLength) {
    throw new FormatError("most of it is not part of a list of keys");
  }
  try {
    return JSON.parse(text);
  } catch {
    throw new FormatError("the text around the list of keys is cut off or is not valid JSON");
  }
}

class Scanner {
  readonly #text: string;
  #line = 1;
  at = 0;

  constructor(text: string) {
    this.#text = text;
  }

  /** Skips whitespace and returns the next character, or "" at the end of the text. */
  peek(): string {
    for (; ; this.at++) {
      const character = this.#text.charAt(this.at);
      if (character === "\n") this.#line++;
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
      if (!isFirst) this.#skipComma();
      yield this.#readObject();
    }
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

  #skipComma(): void {
    if (this.peek() !== ",") throw this.#unexpected("a comma or the end of the list");
    this.at++;
  }

  #readObject(): JsonItem {
    if (this.peek() !== "{") throw this.#unexpected("an object with a key and a value");
    const [start, line] = [this.at, this.#line];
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
    return new FormatError(
      this.at >= this.#text.length
        ? `it is cut off at line ${this.#line}`
        : `line ${this.#line} is not valid: expected ${expected}`,
    );
  }
}
