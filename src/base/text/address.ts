// Parses and formats "host:port" addresses, with IPv6 addresses in brackets. The caller decides
// which schemes are allowed, what the default port is and how to word an error.

export interface HostPort {
  /** The host without brackets. It is empty in ":2379". */
  readonly host: string;
  readonly port: number;
}

const addressPattern = /^(?:\[([^[\]/\s]+)\]|([^:/?#@[\]\s]*))(?::(\d+))?$/;

/**
 * Returns the address, or a string that says why `text` is invalid. The port is required unless
 * `defaultPort` is given. Port 0 is valid.
 */
export function parseAddress(text: string, defaultPort?: number): HostPort | string {
  const match = addressPattern.exec(text);
  const port = Number(match?.[3] ?? defaultPort);
  if (match === null || Number.isNaN(port)) return "it is not host:port";
  if (port > 65_535) return "the port is over 65535";
  return { host: match[1] ?? match[2] ?? "", port };
}

/**
 * Like `parseAddress`, but for an address to connect to: the host must not be empty and the port
 * must not be 0.
 */
export function parseRemoteAddress(text: string, defaultPort?: number): HostPort | string {
  const address = parseAddress(text, defaultPort);
  if (typeof address === "string") return address;
  if (address.host === "") return "the host is missing";
  return address.port === 0 ? "the port is 0" : address;
}

export function formatAddress(host: string, port: number): string {
  return host.includes(":") ? `[${host}]:${port}` : `${host}:${port}`;
}

/**
 * Returns the host of "host", "host:port", "[host]" or "[host]:port". Other text, such as a bare
 * IPv6 address, is returned unchanged.
 */
export function hostOf(text: string): string {
  const match = addressPattern.exec(text);
  return match?.[1] ?? match?.[2] ?? text;
}

/**
 * Returns true if `host` is a name rather than an IP address. Only names may be sent as the TLS
 * server name (SNI).
 */
export function isHostName(host: string): boolean {
  return !/^[0-9.]*$|:/.test(host);
}

/**
 * Returns the canonical text of an IP address (RFC 5952), so that two spellings of one address
 * compare equal. An IPv4-mapped address becomes the IPv4 address. Other text is returned unchanged.
 */
export function canonicalAddress(text: string): string {
  const url = `http://[${text}]`;
  if (!/^[\da-f.]*:[\da-f:.]+$/i.test(text) || !URL.canParse(url)) return text;
  const address = new URL(url).hostname.slice(1, -1);
  const mapped = /^::ffff:(\w+):(\w+)$/.exec(address);
  if (mapped === null) return address;
  const groups = mapped.slice(1).map((group) => Number.parseInt(group, 16));
  return groups.flatMap((group) => [group >> 8, group & 255]).join(".");
}

/** Returns true if listening on `host` means listening on every address of the machine. */
export function isWildcardHost(host: string): boolean {
  return host === "" || host === "0.0.0.0" || host === "::";
}

/**
 * Splits "HTTP://a:1" into "http" and "a:1". The scheme is "" if there is none. The slashes are
 * optional after "unix:" and "unixs:".
 */
export function splitScheme(text: string): { readonly scheme: string; readonly rest: string } {
  const match = /^(?:([a-z][a-z0-9+.-]*):\/\/|(unixs?):)/i.exec(text);
  const scheme = (match?.[1] ?? match?.[2] ?? "").toLowerCase();
  return { scheme, rest: text.slice(match?.[0].length) };
}
