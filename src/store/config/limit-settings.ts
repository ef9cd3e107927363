// Portal's limits against overload: what clients may have under way at a time. 0 is no limit.

import type { FlagValues } from "./flags/flag-table.ts";

export interface LimitSettings {
  readonly calls: number;
  readonly clientCalls: number;
  readonly bytes: number;
  readonly clientBytes: number;
  readonly watchers: number;
  readonly clientWatchers: number;
  readonly ranges: number;
  readonly clientRanges: number;
  /** What replies to long ranges may hold together; beyond it they are read twice. */
  readonly rangeBytes: number;
  /** Rates and quotas per user, prefix and client; "": none. */
  readonly file: string;
}

export function limitsFrom(values: FlagValues): LimitSettings {
  return {
    calls: values["limit-calls"],
    clientCalls: values["limit-client-calls"],
    bytes: values["limit-bytes"],
    clientBytes: values["limit-client-bytes"],
    watchers: values["limit-watchers"],
    clientWatchers: values["limit-client-watchers"],
    ranges: values["limit-ranges"],
    clientRanges: values["limit-client-ranges"],
    rangeBytes: values["limit-range-bytes"],
    file: values["limits-file"],
  };
}
