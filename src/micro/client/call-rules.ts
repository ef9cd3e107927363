// What the options of a call may be.

import { LenientRules } from "../../base/lenient-rules.ts";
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
  { timeout: "give timeoutMs", deadline: "give timeoutMs", metadata: "give headers" },
);
