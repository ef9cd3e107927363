// Builds members' load reports for tests.

import type { CallerLoad, MemberLoad, PrefixLoad } from "../../../client/maintenance.ts";
import { type Load, loadFields } from "../load-report.ts";

/** `callers` has the counts by user and prefix. Each character of a prefix is one byte. */
export function sampleLoad(
  callers: Record<string, Record<string, Partial<PrefixLoad>>>,
  windowMs = 1_000,
): Omit<MemberLoad, "header"> {
  const zero = Object.fromEntries(loadFields.map((field) => [field, 0])) as Load;
  const rows = Object.entries(callers).map(
    ([name, prefixes]): CallerLoad => ({
      name,
      host: "10.0.0.1",
      library: "grpc-go/1.71.0",
      others: false,
      prefixes: Object.entries(prefixes).map(([prefix, counts]) => ({
        ...zero,
        ...counts,
        prefix: Buffer.from(prefix, "latin1"),
      })),
    }),
  );
  return { windowMs, onlyOwn: false, callers: rows };
}
