// The pauses between attempts to connect, as users of a channel set them.

export interface BackoffOptions {
  readonly initialMs: number;
  readonly factor: number;
  readonly maxMs: number;
  /** Up to this share is added or taken away by chance. */
  readonly jitter: number;
}

/** What gRPC's specification says of connections. */
export const connectionBackoff: BackoffOptions = {
  initialMs: 1_000,
  factor: 1.6,
  maxMs: 120_000,
  jitter: 0.2,
};
