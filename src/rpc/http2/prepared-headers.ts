// Constant header lists. A session encodes such a list once, and reuses the bytes until its HPACK
// dynamic table changes. The encoding is usually one to three table indexes.

import { assert } from "../../base/assert.ts";
import type { HeaderList, PreparedHeaders } from "./types.ts";

/** Creates a header list whose encoding each session caches until the list is garbage collected. */
export function prepareHeaders(list: HeaderList): PreparedHeaders {
  assert(list.length % 2 === 0, "a header list must alternate names and values");
  return new PreparedHeaderList(list);
}

export class PreparedHeaderList implements PreparedHeaders {
  readonly list: HeaderList;

  constructor(list: HeaderList) {
    this.list = Object.freeze(list.slice());
  }
}
