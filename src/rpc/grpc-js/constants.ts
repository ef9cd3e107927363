// The enums that grpc-js exports.
// biome-ignore-all lint/style/noEnum: programs look names up by their numbers, and use members as types

/** The gRPC status codes. */
export enum Status {
  /** The call succeeded. */
  OK,
  /** The call was abandoned, usually by its caller. */
  CANCELLED,
  /** The failure fits no other code, or the outcome is not known. */
  UNKNOWN,
  /** The request is wrong, whatever the server's state. */
  INVALID_ARGUMENT,
  /** The time limit passed. The call may still have taken effect. */
  DEADLINE_EXCEEDED,
  /** The request names something that does not exist. */
  NOT_FOUND,
  /** The request would create something that exists. */
  ALREADY_EXISTS,
  /** The caller is known, but may not make this call. */
  PERMISSION_DENIED,
  /** A quota, a rate limit or a size limit was reached. */
  RESOURCE_EXHAUSTED,
  /** The server's state must change before the call can succeed. */
  FAILED_PRECONDITION,
  /** The call lost a conflict with another one. */
  ABORTED,
  /** The request is outside the available range, such as a compacted revision. */
  OUT_OF_RANGE,
  /** The server does not have this method or feature. */
  UNIMPLEMENTED,
  /** A handler failed unexpectedly, or a peer violated the protocol. */
  INTERNAL,
  /** The server is unreachable or cannot serve now. A later attempt may succeed. */
  UNAVAILABLE,
  /** Data is damaged or missing. */
  DATA_LOSS,
  /** The credentials are missing, wrong or expired. */
  UNAUTHENTICATED,
}

/** The connectivity states of a channel. */
export enum ConnectivityState {
  /** The channel has no connection, and connects on the next call. */
  IDLE,
  /** The channel is resolving its target or opening a connection. */
  CONNECTING,
  /** The channel has a connection that accepts calls. */
  READY,
  /** Connecting has failed, and the channel tries again after a backoff. */
  TRANSIENT_FAILURE,
  /** The channel has been closed. */
  SHUTDOWN,
}

/** The log levels for `setLogVerbosity`. */
export enum LogVerbosity {
  /** Logs everything. */
  DEBUG,
  /** Logs everything except debug messages. */
  INFO,
  /** Logs only errors. This is the default. */
  ERROR,
  /** Disables the log. */
  NONE,
}

/** The algorithms that can compress messages. */
export enum CompressionAlgorithms {
  /** No compression. */
  identity,
  /** DEFLATE in the zlib format. */
  deflate,
  /** DEFLATE in the gzip format. */
  gzip,
}

/** Bit flags that select what a call inherits from its `parent`. */
export enum Propagate {
  /** The call ends no later than its parent's deadline. */
  DEADLINE = 1,
  /** Accepted for compatibility, and has no effect. */
  CENSUS_STATS_CONTEXT = 2,
  /** Accepted for compatibility, and has no effect. */
  CENSUS_TRACING_CONTEXT = 4,
  /** The call is cancelled when its parent is. */
  CANCELLATION = 8,
  /** All flags together. */
  DEFAULTS = 0xffff,
}
