// Which of the client URLs are one address: "http://" and "https://" of the same host and port share a socket, as in
// etcd, and the first byte of a connection tells which it is.

import type { ListenUrl } from "../config/listen-url.ts";

export interface ListenGroup {
  readonly target: ListenUrl["target"];
  readonly urls: readonly ListenUrl[];
  readonly secure: boolean;
  readonly plain: boolean;
}

/** In the order in which the addresses first come. */
export function groupByAddress(urls: readonly ListenUrl[]): readonly ListenGroup[] {
  const groups = new Map<string, ListenUrl[]>();
  for (const url of urls) {
    const { target } = url;
    // Each 0 is another free port.
    const isOpen = target.kind === "tcp" && target.port === 0;
    const address = target.kind === "tcp" ? `${target.host}:${target.port}` : target.path;
    const key = isOpen ? url.url : address;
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
