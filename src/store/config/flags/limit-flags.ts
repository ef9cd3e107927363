// The flags of Portal's overload protection, which etcd does not have. All connections from one
// address count as one client.

import type { InFlightLimits } from "../../api/limits/in-flight.ts";
import type { LongRangeLimits } from "../../api/limits/long-ranges.ts";
import { type FlagsFor, number } from "./flag.ts";

const mebibyte = 1024 * 1024;

export const inFlightFlags = {
  calls: limit("limit-calls", 400_000, "Maximum number of calls in flight, including streams."),
  clientCalls: limit(
    "limit-client-calls",
    100_000,
    "Maximum number of calls in flight from one client address.",
  ),
  bytes: limit(
    "limit-bytes",
    512 * mebibyte,
    "Maximum total size of requests in flight, in bytes.",
  ),
  clientBytes: limit(
    "limit-client-bytes",
    256 * mebibyte,
    "Maximum total size of requests in flight from one client address, in bytes.",
  ),
  watchers: limit("limit-watchers", 4_000_000, "Maximum number of watchers."),
  clientWatchers: limit(
    "limit-client-watchers",
    1_000_000,
    "Maximum number of watchers from one client address.",
  ),
} satisfies FlagsFor<InFlightLimits>;

export const longRangeFlags = {
  maxTotal: limit(
    "limit-ranges",
    2000,
    "Maximum number of concurrent long range requests. A range is long if it exceeds 1000 keys or 1 MiB.",
  ),
  maxPerClient: limit(
    "limit-client-ranges",
    1000,
    "Maximum number of concurrent long range requests from one client address.",
  ),
  maxHeldBytes: number(
    "limit-range-bytes",
    256 * mebibyte,
    "Memory for buffering responses to long range requests, in bytes. A range that does not fit is read twice: once to measure it and once to send it.",
  ),
} satisfies FlagsFor<LongRangeLimits>;

function limit<Name extends string>(name: Name, defaultValue: number, help: string) {
  return number(name, defaultValue, `${help} 0 disables the limit.`);
}
