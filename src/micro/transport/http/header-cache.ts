// Caches encoded header lists, because consecutive calls and replies of an endpoint usually have
// identical headers. The session copies the prepared bytes of a repeated list, and the peer
// recognizes them without decoding.

import { prepareHeaders } from "../../../rpc/http2/prepared-headers.ts";
import type { HeaderList, PreparedHeaders } from "../../../rpc/http2/types.ts";

/** Maximum number of cached endpoints. The cache is cleared when it is full. */
const maxEndpoints = 1_000;

export class HeaderCache {
  readonly #last = new Map<string, { readonly list: HeaderList; prepared?: PreparedHeaders }>();

  /** Returns the headers to send for `list`. The caller must not modify `list` afterwards. */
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
