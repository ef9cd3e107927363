// The package's main entry point: the client, the embedded server and the client for the native
// protocol.

// Exports for applications.

export type { Logger } from "./base/log/logger.ts";
export { Status, type StatusCode, StatusError } from "./base/status.ts";
export * from "./client/index.ts";
export { Portal, type PortalOptions } from "./portal.ts";
export { NativeClient, type NativeClientOptions } from "./rpc/native/native-client.ts";
export type { NativeWatch, NativeWatchOptions } from "./rpc/native/native-watch.ts";
export { ConfigError } from "./store/config/config-error.ts";
export type { FlagName } from "./store/config/flags/flag-table.ts";
export type * as Native from "./wire/generated/portal.ts";

// Exports for libraries: types for custom loggers, clocks and key sources, and types that the
// exports above refer to.

export type { LogFields, LogLevel, LogThreshold } from "./base/log/logger.ts";
export type { StatusErrorOptions } from "./base/status.ts";
export type { ClientDependencies } from "./client/client.ts";
export type { CodeReason } from "./client/errors.ts";
export type { WireRange } from "./client/kv/key-range.ts";
export type { StepOptions } from "./client/kv/operation.ts";
export type { Operations } from "./client/kv/txn.ts";
export type { KeyAccess, KeySource, Snapshot } from "./client/watch/key-source.ts";
export type { Clock, Timer } from "./io/time/clock.ts";
export type { EtcdErrorName } from "./wire/errors.ts";
