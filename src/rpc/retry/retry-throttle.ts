// The token bucket of gRPC retry throttling, which keeps retries from overloading a failing server.
// A failure costs one token, and a success returns `tokenRatio` tokens. Retries are allowed only
// while more than half of the tokens remain.

export class RetryThrottle {
  readonly maxTokens: number;
  readonly tokenRatio: number;
  #tokens: number;

  constructor(options: { readonly maxTokens: number; readonly tokenRatio: number }) {
    this.maxTokens = options.maxTokens;
    this.tokenRatio = options.tokenRatio;
    this.#tokens = options.maxTokens;
  }

  get allowsRetries(): boolean {
    return this.#tokens > this.maxTokens / 2;
  }

  onFailure(): void {
    this.#tokens = Math.max(0, this.#tokens - 1);
  }

  onSuccess(): void {
    this.#tokens = Math.min(this.maxTokens, this.#tokens + this.tokenRatio);
  }
}
