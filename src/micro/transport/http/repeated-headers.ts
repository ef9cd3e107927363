// Calls of one endpoint mostly say the same as the one before, and so do their replies. A list that repeats is prepared:
// the session then copies its few bytes, and the other end knows it by them without decoding.

import { prepareHeaders } from "../../../rpc/http2/prepared-headers.ts";
import type { HeaderList, PreparedHeaders } from "../../../rpc/http2/types.ts";

/** With more, all are forgotten. */
const maxEndpoints = 1_000;

export class RepeatedHeaders {
  readonly #last = new Map<string, { readonly list: HeaderList; prepared?: PreparedHeaders }>();

  /** What to send for `list`, which must not change any more. */
  of(endpoint: string, list: HeaderList): HeaderList | PreparedHeaders {
    const last = this.#last.get(endpoint);
    if (last !== undefined && areEqual(last.list, list)) {
      last.prepared ??= prepareHeaders(list);
      return last.prepared;
    }
    if (this.#last.size >= maxEndpoints) this.#last.clear();
    this.#last.set(endpoint, { list });
    return list;
  }
}

function areEqual(one: HeaderList, other: HeaderList): boolean {
  if (one.length !== other.length) return false;
  for (let i = 0; i < one.length; i++) if (one[i] !== other[i]) return false;
  return true;
}
