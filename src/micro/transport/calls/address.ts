// Converts node addresses ("host:port" or "unix:path") to options for the network layer.

import { networkInterfaces } from "node:os";
import type { ConnectionOptions, TlsOptions } from "node:tls";
import { Status, StatusError } from "../../../base/status.ts";
import {
  formatAddress,
  hostOf,
  isHostName,
  isWildcardHost,
  parseAddress,
  splitScheme,
} from "../../../base/text/address.ts";
import type { NetworkAddress, NetworkListenOptions } from "../../../io/net/network.ts";
import { type Endpoint, parseTargets } from "../../../rpc/grpc/target.ts";
import type { ListenOptions, TransportTls } from "../transport.ts";

/** Parses an address. Throws a StatusError with INVALID_ARGUMENT if it is malformed. */
export function endpointOf(address: string): Endpoint {
  return parseTargets(address)[0] as Endpoint;
}

/** Parses an address into the form that sockets use. */
export function networkAddressOf(address: string): NetworkAddress {
  const { host, port, path } = endpointOf(address);
  return path === undefined ? { host, port } : { path };
}

/**
 * Returns the TLS options for dialing. Sets SNI only for a host name, because it must not be an IP
 * address.
 */
export function tlsFor(
  address: string,
  tls: TransportTls | undefined,
): ConnectionOptions | undefined {
  if (tls === undefined) return undefined;
  const { host = "" } = networkAddressOf(address);
  return { ...(isHostName(host) && { servername: host }), ...tls };
}

/** Returns the network layer's options for listening on `address`. */
export function networkListenOptionsOf(
  address: string,
  { tls, exclusive }: ListenOptions,
): NetworkListenOptions {
  return { ...networkAddressOf(address), tls: tlsForListener(tls), exclusive };
}

/** If `ca` is set, requires clients to present a certificate signed by it. */
function tlsForListener(tls: TransportTls | undefined): TlsOptions | undefined {
  if (tls?.ca === undefined) return tls;
  return { requestCert: true, rejectUnauthorized: true, ...tls };
}

/**
 * Returns the address to advertise for a listener bound to `bound`. `advertise` is an optional "host"
 * or "host:port" override.
 */
export function advertised(bound: string, advertise: string | undefined): string {
  const parsed = parseAddress(bound);
  if (typeof parsed === "string") return advertise ?? bound;
  if (advertise === undefined) {
    return isWildcardHost(parsed.host) ? formatAddress(externalHost(), parsed.port) : bound;
  }
  const { scheme, rest } = splitScheme(advertise);
  if (typeof parseAddress(rest) !== "string") return advertise;
  return `${scheme && `${scheme}://`}${formatAddress(hostOf(rest), parsed.port)}`;
}

/** Returns this machine's first external IPv4 address, or else the loopback address. */
export function externalHost(): string {
  try {
    const all = Object.values(networkInterfaces()).flatMap((addresses) => addresses ?? []);
    const found = all.find(({ internal, family }) => !internal && family === "IPv4");
    return found?.address ?? "127.0.0.1";
  } catch (cause) {
    const text = `Cannot list the network interfaces (${(cause as Error).message}). Set the address to advertise.`;
    throw new StatusError(Status.FAILED_PRECONDITION, text, { cause });
  }
}
