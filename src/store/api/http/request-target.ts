// Parses an HTTP request target as Go's servers do. A path that is not canonical is redirected to
// its canonical form. For example, a client whose base URL ends in a slash requests "//health".

import { posix } from "node:path";

export interface HttpTarget {
  /** The percent-decoded path, or the raw path if an escape is malformed. */
  readonly path: string;
  readonly query: string;
  /** The redirect target if the path is not canonical. */
  readonly location: string | undefined;
  readonly isMalformed: boolean;
}

export function parseTarget(target: string): HttpTarget {
  // Proxies may send an absolute URL.
  const local = target.startsWith("/") ? target : target.replace(/^https?:\/\/[^/?]*/i, "");
  const question = local.indexOf("?");
  const escaped = question < 0 ? local : local.slice(0, question);
  const search = local.slice(escaped.length);
  const clean =
    escaped.startsWith("/") && /\/[/.]/.test(escaped) ? posix.normalize(escaped) : escaped;
  // Escape backslashes and tabs, because browsers would treat a redirect to "/\name" as another
  // host.
  const location =
    clean === escaped ? undefined : clean.replace(/[\\\t]/g, encodeURIComponent) + search;
  const query = search.slice(1);
  try {
    return { path: decodeURIComponent(escaped), query, location, isMalformed: false };
  } catch {
    return { path: escaped, query, location, isMalformed: true };
  }
}
