// What the options of a call may be.

import { hint, insteadOf, LenientRules } from "../../base/lenient-rules.ts";
import { Kind } from "../../base/option-rules.ts";
import type { CallOptions } from "./client.ts";

export const callRules = new LenientRules<CallOptions>(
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
    timeout: hint("give timeoutMs"),
    deadline: hint("give timeoutMs"),
    metadata: insteadOf("headers"),
  },
);
