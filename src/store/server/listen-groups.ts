// Groups listen URLs by address. As in etcd, "http://" and "https://" URLs with the same host and
// port share a socket, and the first byte of a connection shows whether it uses TLS.

import type { ListenUrl } from "../config/listen-url.ts";

export interface ListenGroup {
  readonly target: ListenUrl["target"];
  readonly urls: readonly ListenUrl[];
  readonly secure: boolean;
  readonly plain: boolean;
}

/** Returns the groups in the order in which their addresses first appear. */
export function groupByAddress(urls: readonly ListenUrl[]): readonly ListenGroup[] {
  const groups = new Map<string, ListenUrl[]>();
  for (const url of urls) {
    const { target } = url;
    // Each URL with port 0 gets a free port of its own.
    const isEphemeral = target.kind === "tcp" && target.port === 0;
    const address = target.kind === "tcp" ? `${target.host}:${target.port}` : target.path;
    const key = isEphemeral ? url.url : address;
    const group = groups.get(key);
    if (group === undefined) groups.set(key, [url]);
    else group.push(url);
  }
  return [...groups.values()].map((group) => ({
    target: (group[0] as ListenUrl).target,
    urls: group,
    secure: group.some((url) => url.secure),
    plain: group.some((url) => !url.secure),
  }));
}
