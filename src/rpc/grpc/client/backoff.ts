// The backoff between a channel's connection attempts.

export interface BackoffOptions {
  readonly initialMs: number;
  readonly factor: number;
  readonly maxMs: number;
  /** Maximum fraction of the delay that is randomly added or subtracted. */
  readonly jitter: number;
}

/** The defaults from gRPC's connection backoff specification. */
export const connectionBackoff: BackoffOptions = {
  initialMs: 1_000,
  factor: 1.6,
  maxMs: 120_000,
  jitter: 0.2,
};
