// Interprets a listen host as Go, and therefore etcd, does. Both "0.0.0.0" and "::" mean all IPv4
// and IPv6 addresses, or only IPv4 on a machine without IPv6. "localhost" means 127.0.0.1,
// regardless of the resolver.

import { type HostPort, isWildcardHost } from "../../base/text/address.ts";
import type { ListenUrl } from "./listen-url.ts";

/**
 * Calls `open` with the address to bind, and once more with IPv4 if a dual-stack bind fails.
 * `others` lists the process's other listen URLs. If one of them uses IPv6 on the same port,
 * "0.0.0.0" binds only IPv4.
 */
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
