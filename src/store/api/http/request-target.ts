// What a request asks for, read as Go's servers do. A path that is not in its shortest form is sent to that form:
// "//health" is what an endpoint with a slash at its end gives.

import { posix } from "node:path";

export interface HttpTarget {
  /** Without escapes, unless one is broken. */
  readonly path: string;
  readonly query: string;
  /** Where to ask instead. */
  readonly location: string | undefined;
  readonly isBroken: boolean;
}

export function parseTarget(target: string): HttpTarget {
  // Proxies may send the whole URL.
  const local = target.startsWith("/") ? target : target.replace(/^https?:\/\/[^/?]*/i, "");
  const question = local.indexOf("?");
  const escaped = question < 0 ? local : local.slice(0, question);
  const search = local.slice(escaped.length);
  const clean =
    escaped.startsWith("/") && /\/[/.]/.test(escaped) ? posix.normalize(escaped) : escaped;
  // Browsers take "/\name" for another host.
  const location =
    clean === escaped ? undefined : clean.replace(/[\\\t]/g, encodeURIComponent) + search;
  const query = search.slice(1);
  try {
    return { path: decodeURIComponent(escaped), query, location, isBroken: false };
  } catch {
    return { path: escaped, query, location, isBroken: true };
  }
}
