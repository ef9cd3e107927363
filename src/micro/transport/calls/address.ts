// Addresses of nodes, "host:port" or "unix:path", in the form that the network takes.

import { networkInterfaces } from "node:os";
import type { ConnectionOptions, TlsOptions } from "node:tls";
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

/** Throws a StatusError INVALID_ARGUMENT when it is none. */
export function endpointOf(address: string): Endpoint {
  return parseTargets(address)[0] as Endpoint;
}

/** The same for sockets. */
export function placeOf(address: string): NetworkAddress {
  const { host, port, path } = endpointOf(address);
  return path === undefined ? { host, port } : { path };
}

/** Asks for the certificate of the host by its name; TLS wants no IP address there. */
export function tlsFor(
  address: string,
  tls: TransportTls | undefined,
): ConnectionOptions | undefined {
  if (tls === undefined) return undefined;
  const { host = "" } = placeOf(address);
  return { ...(isHostName(host) && { servername: host }), ...tls };
}

/** Where and how a transport listens, in the form that the network takes. */
export function listenPlaceOf(
  address: string,
  { tls, exclusive }: ListenOptions,
): NetworkListenOptions {
  return { ...placeOf(address), tls: tlsForListener(tls), exclusive };
}

/** A listener that has a `ca` lets in only who shows a certificate of it. */
function tlsForListener(tls: TransportTls | undefined): TlsOptions | undefined {
  if (tls?.ca === undefined) return tls;
  return { requestCert: true, rejectUnauthorized: true, ...tls };
}

/** What others are told of the address that a listener is bound to. `wanted` is "host" or "host:port". */
export function advertised(bound: string, wanted: string | undefined): string {
  const place = parseAddress(bound);
  if (typeof place === "string") return wanted ?? bound;
  if (wanted === undefined) {
    return isWildcardHost(place.host) ? formatAddress(hostForOthers(), place.port) : bound;
  }
  const { scheme, rest } = splitScheme(wanted);
  if (typeof parseAddress(rest) !== "string") return wanted;
  return `${scheme && `${scheme}://`}${formatAddress(hostOf(rest), place.port)}`;
}

/** The first address of this machine that is not only its own; else the loopback. */
function hostForOthers(): string {
  const all = Object.values(networkInterfaces()).flatMap((addresses) => addresses ?? []);
  const found = all.find(({ internal, family }) => !internal && family === "IPv4");
  return found?.address ?? "127.0.0.1";
}
