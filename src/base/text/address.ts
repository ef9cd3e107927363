// "host:port" as people and sockets write it, with IPv6 addresses in brackets. Which schemes may stand before it, which
// port is meant when there is none, and the words of a refusal are the affair of who reads it.

export interface HostPort {
  /** Without brackets; empty in ":2379". */
  readonly host: string;
  readonly port: number;
}

const addressPattern = /^(?:\[([^[\]/\s]+)\]|([^:/?#@[\]\s]*))(?::(\d+))?$/;

/** A text as the result says why it is no address. Without `defaultPort` the port must be there. Port 0 is one. */
export function parseAddress(text: string, defaultPort?: number): HostPort | string {
  const match = addressPattern.exec(text);
  const port = Number(match?.[3] ?? defaultPort);
  if (match === null || Number.isNaN(port)) return "it is not host:port";
  if (port > 65_535) return "the port is over 65535";
  return { host: match[1] ?? match[2] ?? "", port };
}

/** The same for an address to connect to, which has a host and a port other than 0. */
export function parseRemoteAddress(text: string, defaultPort?: number): HostPort | string {
  const address = parseAddress(text, defaultPort);
  if (typeof address === "string") return address;
  if (address.host === "") return "the host is missing";
  return address.port === 0 ? "the port is 0" : address;
}

export function formatAddress(host: string, port: number): string {
  return host.includes(":") ? `[${host}]:${port}` : `${host}:${port}`;
}

/** The host of "host", "host:port", "[host]" or "[host]:port". Any other text, such as a bare IPv6 address, as it is. */
export function hostOf(text: string): string {
  const match = addressPattern.exec(text);
  return match?.[1] ?? match?.[2] ?? text;
}

/** Not an IP address. Only a name may be asked for in a TLS handshake. */
export function isHostName(host: string): boolean {
  return !/^[0-9.]*$|:/.test(host);
}

/** Whether to listen on `host` is to listen on every address of the machine. */
export function isWildcardHost(host: string): boolean {
  return host === "" || host === "0.0.0.0" || host === "::";
}

/** "http" and "a:1" of "HTTP://a:1"; the scheme is "" where there is none. After "unix:" the slashes may be left out. */
export function splitScheme(text: string): { readonly scheme: string; readonly rest: string } {
  const match = /^(?:([a-z][a-z0-9+.-]*):\/\/|(unixs?):)/i.exec(text);
  const scheme = (match?.[1] ?? match?.[2] ?? "").toLowerCase();
  return { scheme, rest: text.slice(match?.[0].length) };
}
