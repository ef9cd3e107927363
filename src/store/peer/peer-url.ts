// Parses peer URLs (http, https, unix and unixs) and chooses among the addresses of a peer.

import { parseRemoteAddress } from "../../base/text/address.ts";

/** One address of a peer. */
export interface PeerAddress {
  readonly url: string;
  readonly secure: boolean;
  readonly host: string;
  readonly port: number;
  /** The path of a Unix socket. If it is set, `host` and `port` are not used. */
  readonly socketPath: string | undefined;
}

/** Parses a peer URL. Returns undefined if it is invalid. */
export function parsePeerUrl(text: string): PeerAddress | undefined {
  const match = /^(https?|unixs?):\/\/(.+)$/.exec(text.trim());
  if (match === null) return undefined;
  const [, scheme = "", rest = ""] = match;
  const secure = scheme.endsWith("s");
  const url = text.trim();
  if (scheme.startsWith("unix")) {
    return { url, secure, host: "localhost", port: 0, socketPath: rest };
  }
  const address = parseRemoteAddress(rest.replace(/\/$/, ""));
  if (typeof address === "string") return undefined;
  const { host: name, port } = address;
  // Members bind "localhost" to the IPv4 loopback address, so dial that even if the resolver
  // prefers IPv6.
  const host = name === "localhost" ? "127.0.0.1" : name;
  return { url, secure, host, port, socketPath: undefined };
}

/** Chooses among the addresses of one peer. It keeps the same address until that one fails. */
export class UrlPicker {
  #addresses: readonly PeerAddress[] = [];
  #picked = 0;

  constructor(urls: readonly string[]) {
    this.update(urls);
  }

  /** The address to dial, or undefined if the peer has no valid URL. */
  get current(): PeerAddress | undefined {
    return this.#addresses[this.#picked];
  }

  get count(): number {
    return this.#addresses.length;
  }

  /** Replaces the addresses, skipping invalid URLs. Returns false if they are unchanged. */
  update(urls: readonly string[]): boolean {
    const addresses = urls.map(parsePeerUrl).filter((one) => one !== undefined);
    const text = (list: readonly PeerAddress[]): string => list.map(({ url }) => url).join(",");
    if (text(addresses) === text(this.#addresses)) return false;
    this.#addresses = addresses;
    this.#picked = 0;
    return true;
  }

  /**
   * Advances to the next address. A late failure of an address other than the current one is
   * ignored.
   */
  failed(address: PeerAddress | undefined): void {
    if (address === undefined || address !== this.current) return;
    this.#picked = (this.#picked + 1) % this.#addresses.length;
  }
}
