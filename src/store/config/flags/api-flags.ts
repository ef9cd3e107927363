// The flags that configure the client API in src/store/api.

import { formatDuration } from "../../../base/text/durations.ts";
import type { HttpRouterOptions } from "../../api/http/http-router.ts";
import type { KvOptions } from "../../api/kv/kv-service.ts";
import type { WatchServiceOptions } from "../../api/watch/watch-service.ts";
import { defaultBcryptCost, maxBcryptCost, minBcryptCost, parseAuthToken } from "../auth-token.ts";
import { converted, duration, type FlagsFor, list, number, text, zeroMeans } from "./flag.ts";

const minProgressIntervalMs = 100;
const defaultTokenTtlSeconds = 300;

export const kvFlags = {
  maxTxnOps: number("max-txn-ops", 128, "Maximum number of operations in a transaction.", 1),
  maxRequestBytes: number(
    "max-request-bytes",
    1_572_864,
    "Maximum size of a client request, in bytes.",
    1,
  ),
} satisfies FlagsFor<KvOptions>;

export const watchFlags = {
  progressIntervalMs: converted(
    zeroMeans(
      600_000,
      duration(
        "watch-progress-notify-interval",
        0,
        `Interval between progress notifications to idle watchers that request them, at least ${formatDuration(minProgressIntervalMs)}.`,
      ),
    ),
    (intervalMs) => Math.max(intervalMs, minProgressIntervalMs),
  ),
} satisfies FlagsFor<WatchServiceOptions>;

export const httpFlags = {
  corsOrigins: list(
    "cors",
    "*",
    "Origins from which browsers may send requests (CORS). * allows all, but without a token only a named origin may administer the cluster or change the keys of the scheduler and of service discovery.",
  ),
  hostWhitelist: list(
    "host-whitelist",
    "*",
    "Host names that an HTTP request without TLS may have in its Host header. * allows all. A web page under a listed name is trusted like an origin that --cors names.",
  ),
} satisfies FlagsFor<HttpRouterOptions>;

export const authFlags = {
  token: converted(
    text(
      "auth-token",
      "simple",
      'Type of authentication token and its options: "simple", or "jwt,sign-method=RS256,priv-key=FILE,pub-key=FILE,ttl=5m".',
    ),
    parseAuthToken,
  ),
  tokenTtlMs: converted(
    zeroMeans(
      defaultTokenTtlSeconds,
      number(
        "auth-token-ttl",
        defaultTokenTtlSeconds,
        "Time after which an unused simple token expires, in seconds.",
      ),
    ),
    (seconds) => seconds * 1000,
  ),
  bcryptCost: number(
    "bcrypt-cost",
    defaultBcryptCost,
    `Cost factor for hashing passwords with bcrypt, from ${minBcryptCost} to ${maxBcryptCost}.`,
  ),
};
