// Identifies the caller of a request, for fair shares, load reports, slow requests and the audit log.

/** The remote end of a client's connection. */
export interface CallerPeer {
  /** "host:port", which identifies the connection. Connections to a Unix socket share one address. */
  readonly address: string;
  /** The client's node:tls certificate, if it has presented one. */
  readonly certificate?: unknown;
}

/** One program on one host, as far as a member can tell. */
export interface Caller {
  /** A string that is equal for equal callers. */
  readonly id: string;
  /** The authenticated user. */
  readonly user: string | undefined;
  /** The user, or else the common name of the client's certificate, or else empty. */
  readonly name: string;
  readonly host: string;
  /** The client chooses this text, so it proves nothing. */
  readonly library: string;
}

const maxNameLength = 256;
const maxLibraryLength = 80;

export function callerOf(peer: CallerPeer, user: string | undefined, userAgent = ""): Caller {
  const name = shortened(user ?? commonNameOf(peer.certificate) ?? "", maxNameLength);
  const host = clientOf(peer.address);
  const library = shortened(userAgent, maxLibraryLength);
  // A certificate's name must not pass for the user of the same name.
  return { id: JSON.stringify([user ?? [name], host, library]), user, name, host, library };
}

/** Returns a copy, because a slice would retain the whole text. */
function shortened(text: string, maxLength: number): string {
  return text.length <= maxLength ? text : Buffer.from(text.slice(0, maxLength)).toString();
}

/**
 * Returns the host part of "host:port" or "[host]:port". All Unix socket connections count as one
 * client.
 */
export function clientOf(address: string): string {
  const colon = address.lastIndexOf(":");
  return colon < 0 ? address : address.slice(0, colon);
}

/**
 * Returns the common name of a node:tls certificate, "" if it has none, or undefined without a
 * certificate. If there are several, returns the last, as Go does.
 */
export function commonNameOf(certificate: unknown): string | undefined {
  if (typeof certificate !== "object" || certificate === null) return undefined;
  const { subject } = certificate as { readonly subject?: { readonly CN?: string | string[] } };
  if (subject === undefined) return undefined;
  const name: string | readonly string[] | undefined = subject.CN;
  return (typeof name === "string" ? name : name?.at(-1)) ?? "";
}
