// What programs import: the client, a member to embed, and the client of the native protocol.

// For users

export type { Logger } from "./base/log/logger.ts";
export { Status, type StatusCode, StatusError } from "./base/status.ts";
export * from "./client/index.ts";
export { Portal, type PortalOptions } from "./portal.ts";
export { NativeClient, type NativeClientOptions } from "./rpc/native/native-client.ts";
export type { NativeWatch } from "./rpc/native/native-watch.ts";
export { ConfigError } from "./store/config/config-error.ts";
export type { FlagName } from "./store/config/flags/flag-table.ts";
export type * as Native from "./wire/generated/portal.ts";

// For those who build on it: loggers, clocks and sources of keys of their own, and the parts of the types above

export type { LogFields, LogLevel, LogThreshold } from "./base/log/logger.ts";
export type { StatusErrorOptions } from "./base/status.ts";
export type { ClientDependencies } from "./client/client.ts";
export type { CodeReason } from "./client/errors.ts";
export type { WireRange } from "./client/key-range.ts";
export type { KeySource, Snapshot } from "./client/key-source.ts";
export type { StepOptions } from "./client/operation.ts";
export type { Operations } from "./client/txn.ts";
export type { Clock, Timer } from "./io/time/clock.ts";
export type { EtcdErrorName } from "./wire/errors.ts";
