// Emits process warnings about a program's input, at most one per subject. The total is limited
// too, because the subjects may come from data.

const maxSubjects = 20;

export class Warnings {
  readonly #warned = new Set<string>();

  /**
   * Emits the text that `describe` returns, unless it is undefined. `describe` is not called if the
   * warning would be suppressed.
   */
  once(subject: string, describe: () => string | undefined): void {
    if (this.#warned.has(subject) || this.#warned.size >= maxSubjects) return;
    const text = describe();
    if (text === undefined) return;
    this.#warned.add(subject);
    process.emitWarning(text);
  }
}
