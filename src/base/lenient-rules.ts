// Rules for options that programs share between several takers, or read from their environment. What can not work is
// refused as by OptionRules; a name that is merely unknown is a warning, once, and digits stand for their number.

import { type OptionKind, type OptionKinds, OptionRules } from "./option-rules.ts";

/** Then there have been enough. */
const warningsMax = 20;

export class LenientRules<Options extends object> {
  readonly #rules: OptionRules<Options>;
  readonly #kinds: ReadonlyMap<string, OptionKind>;
  readonly #refused: ReadonlySet<string>;
  readonly #warned = new Set<string>();

  /** The names in `advice` are refused: a program that gives them relies on something that would not happen. */
  constructor(
    owner: string,
    kinds: OptionKinds<Options>,
    advice: Readonly<Record<string, string>> = {},
  ) {
    this.#rules = new OptionRules(owner, kinds, advice);
    this.#kinds = new Map(Object.entries(kinds));
    this.#refused = new Set([...Object.keys(kinds), ...Object.keys(advice)]);
  }

  /** The options to go by: the same object where nothing is amiss. Throws a StatusError INVALID_ARGUMENT. */
  read(options: Options): Options {
    if (this.#rules.accepts(options)) return options;
    // `ids.map(client.get)` gives the index.
    if (typeof options === "number") return {} as Options;
    if (typeof options !== "object" || Object.keys(options).length === 0)
      this.#rules.check(options);
    const read: Record<string, unknown> = {};
    for (const [name, value] of Object.entries(options)) {
      const kind = this.#kinds.get(name);
      if (!this.#refused.has(name)) this.#warn(this.#rules.faultIn({ [name]: value }));
      else if (kind === undefined || kind.accepts(value)) read[name] = value;
      // `log: isVerbose && log` says that there is none.
      else if (value !== false) read[name] = isDigits(value) ? Number(value) : value;
    }
    this.#rules.check(read as Options);
    return read as Options;
  }

  #warn(fault: string | undefined): void {
    if (fault === undefined || this.#warned.has(fault) || this.#warned.size >= warningsMax) return;
    this.#warned.add(fault);
    process.emitWarning(fault);
  }
}

function isDigits(value: unknown): boolean {
  return typeof value === "string" && /^\d+(\.\d+)?$/.test(value);
}
