// Counts passed and failed tests, and prints the counts in the format that the interop runner
// parses.

/** A test that takes this long is considered hung. No test comes close, even on a busy machine. */
const limitMs = 120_000;

export class Suite {
  #name;
  #passed = 0;
  #failed = 0;

  constructor(name) {
    this.#name = name;
  }

  async test(name, body) {
    const limit = new AbortController();
    const timeout = new Promise((_, reject) => {
      const timer = setTimeout(
        () => reject(new Error(`took longer than ${limitMs / 1000} s`)),
        limitMs,
      );
      limit.signal.addEventListener("abort", () => clearTimeout(timer));
    });
    try {
      await Promise.race([body(), timeout]);
      this.#passed += 1;
    } catch (error) {
      this.#failed += 1;
      console.log(`FAIL ${this.#name}: ${name}\n${error?.stack ?? error}`);
    } finally {
      limit.abort();
    }
  }

  /** Prints the counts and exits. */
  finish() {
    console.log(`${this.#passed} passed, ${this.#failed} failed`);
    process.exit(this.#failed > 0 ? 1 : 0);
  }
}
