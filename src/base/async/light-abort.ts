// An AbortController for a call's internal use. Node's takes longer to create than a put takes to send.

/** Its signal has only the members that Portal's own code uses, so it must never reach a user. */
export class LightAbortController {
  aborted = false;
  reason: unknown;
  readonly #listeners = new Set<() => void>();

  get signal(): AbortSignal {
    return this as unknown as AbortSignal;
  }

  abort(): void {
    if (this.aborted) return;
    this.aborted = true;
    this.reason = new DOMException("This operation was aborted", "AbortError");
    for (const listener of this.#listeners) listener();
    this.#listeners.clear();
  }

  addEventListener(_type: "abort", listener: () => void): void {
    if (!this.aborted) this.#listeners.add(listener);
  }

  removeEventListener(_type: "abort", listener: () => void): void {
    this.#listeners.delete(listener);
  }
}
