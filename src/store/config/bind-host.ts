// What a host to listen on means, as it does to Go and so to etcd: "0.0.0.0" and "::" are both every address of both
// families, or of IPv4 where the machine has no other; "localhost" is 127.0.0.1, whatever the resolver prefers.

import { type HostPort, isWildcardHost } from "../../base/text/address.ts";
import type { ListenUrl } from "./listen-url.ts";

/** Calls `open` with what to bind, twice at most. `others` are bound too: IPv6 is left to one that has the same port. */
export async function bindHost<Bound>(
  { host, port }: HostPort,
  open: (address: HostPort) => Promise<Bound>,
  others: readonly ListenUrl[] = [],
): Promise<Bound> {
  if (!isWildcardHost(host)) return open({ host: host === "localhost" ? "127.0.0.1" : host, port });
  const namesIpv4 = host === "0.0.0.0";
  const takesIpv6 = ({ target }: ListenUrl) =>
    target.kind === "tcp" && target.port === port && target.host.includes(":");
  if (namesIpv4 && port !== 0 && others.some(takesIpv6)) return open({ host, port });
  try {
    return await open({ host: "::", port });
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    if (!namesIpv4 && code !== "EAFNOSUPPORT" && code !== "EADDRNOTAVAIL") throw error;
    return open({ host: "0.0.0.0", port });
  }
}
