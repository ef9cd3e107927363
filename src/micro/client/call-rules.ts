// Validates the options of calls and publishes.

import { hint, insteadOf, Kind } from "../../base/options/option-rules.ts";
import { ComponentRules } from "../component-rules.ts";
import type { CallOptions, PublishOptions } from "./client.ts";

export const callRules = new ComponentRules<CallOptions>(
  "a call",
  {
    signal: Kind.signal,
    timeoutMs: Kind.timeout,
    headers: Kind.any,
    address: Kind.text,
    key: Kind.either(Kind.text, Kind.number, Kind.bigint),
    filters: Kind.listOf(Kind.function),
    idempotent: Kind.boolean,
    attemptMs: Kind.timeout,
    cacheMs: Kind.timeout,
    fallback: Kind.function,
  },
  {
    timeout: hint("use timeoutMs"),
    deadline: hint("use timeoutMs"),
    metadata: insteadOf("headers"),
  },
);

export const publishRules = new ComponentRules<PublishOptions>("publish", { headers: Kind.any });
