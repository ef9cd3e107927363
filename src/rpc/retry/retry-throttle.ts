// Keeps repeated calls from burying a server that fails: a failure costs a token, a success gives back a
// part of one, and while half of them or more are gone nothing is repeated.

export class RetryThrottle {
  readonly maxTokens: number;
  readonly tokenRatio: number;
  #tokens: number;

  constructor(options: { readonly maxTokens: number; readonly tokenRatio: number }) {
    this.maxTokens = options.maxTokens;
    this.tokenRatio = options.tokenRatio;
    this.#tokens = options.maxTokens;
  }

  get allowsRepeats(): boolean {
    return this.#tokens > this.maxTokens / 2;
  }

  onFailure(): void {
    this.#tokens = Math.max(0, this.#tokens - 1);
  }

  onSuccess(): void {
    this.#tokens = Math.min(this.maxTokens, this.#tokens + this.tokenRatio);
  }
}
