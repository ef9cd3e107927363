// Process warnings about what a program hands over: one for each subject, and few in all, since subjects may be data.

const maxSubjects = 20;

export class Warnings {
  readonly #warned = new Set<string>();

  /** `describe` is called only when there is to be a warning; without a text there is none. */
  once(subject: string, describe: () => string | undefined): void {
    if (this.#warned.has(subject) || this.#warned.size >= maxSubjects) return;
    const text = describe();
    if (text === undefined) return;
    this.#warned.add(subject);
    process.emitWarning(text);
  }
}
