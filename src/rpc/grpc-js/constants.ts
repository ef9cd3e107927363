// The enums that grpc-js exports.
// biome-ignore-all lint/style/noEnum: programs look names up by their numbers, and use members as types

/** The gRPC status codes. */
export enum Status {
  OK,
  CANCELLED,
  UNKNOWN,
  INVALID_ARGUMENT,
  DEADLINE_EXCEEDED,
  NOT_FOUND,
  ALREADY_EXISTS,
  PERMISSION_DENIED,
  RESOURCE_EXHAUSTED,
  FAILED_PRECONDITION,
  ABORTED,
  OUT_OF_RANGE,
  UNIMPLEMENTED,
  INTERNAL,
  UNAVAILABLE,
  DATA_LOSS,
  UNAUTHENTICATED,
}

/** The connectivity states of a channel. */
export enum ConnectivityState {
  IDLE,
  CONNECTING,
  READY,
  TRANSIENT_FAILURE,
  SHUTDOWN,
}

/** The log levels for `setLogVerbosity`. */
export enum LogVerbosity {
  DEBUG,
  INFO,
  ERROR,
  NONE,
}

/** The algorithms that can compress messages. */
export enum CompressionAlgorithms {
  identity,
  deflate,
  gzip,
}

/** Bit flags that select what a call inherits from its `parent`. */
export enum Propagate {
  DEADLINE = 1,
  CENSUS_STATS_CONTEXT = 2,
  CENSUS_TRACING_CONTEXT = 4,
  CANCELLATION = 8,
  DEFAULTS = 0xffff,
}
