// Decides whether a request comes from a web page of another site.
//
// A browser adds an Origin header to every request other than GET and HEAD, and a page can neither
// remove nor forge it. Other programs send none, so they are trusted under any host name.
//
// An Origin that equals the Host does not prove that the page belongs to the member. In DNS
// rebinding, a site serves its page and then points its own name at the member's address. The name
// must therefore be one that another site cannot control.

import { hostOf, isHostName, splitScheme } from "../../../base/text/address.ts";

export interface TrustedOriginsOptions {
  /** The origins in `--cors`. "*" and "null" confer no trust, because any page matches them. */
  readonly corsOrigins: readonly string[];
  /** The names in `--host-whitelist`. "*" confers no trust. */
  readonly hostWhitelist: readonly string[];
  readonly advertiseClientUrls: readonly string[];
}

export class TrustedOrigins {
  readonly #origins: ReadonlySet<string>;
  readonly #hostNames: ReadonlySet<string>;

  constructor({ corsOrigins, hostWhitelist, advertiseClientUrls }: TrustedOriginsOptions) {
    const advertised = advertiseClientUrls.map((url) => hostOf(splitScheme(url).rest));
    this.#origins = new Set(corsOrigins.filter((origin) => origin !== "*" && origin !== "null"));
    this.#hostNames = new Set(
      [...hostWhitelist, ...advertised]
        .filter((name) => name !== "*")
        .map((name) => name.toLowerCase()),
    );
  }

  /** `authority` is the request's Host header, and `secure` is true if it arrived over TLS. */
  has(origin: string, authority: string, secure: boolean): boolean {
    if (this.#origins.has(origin)) return true;
    const { scheme, rest } = splitScheme(origin);
    if (rest !== authority || (scheme !== "http" && scheme !== "https")) return false;
    // The browser has verified the member's certificate for this name.
    if (secure && scheme === "https") return true;
    const host = hostOf(authority).toLowerCase();
    return !isHostName(host) || /(^|\.)localhost$/.test(host) || this.#hostNames.has(host);
  }
}
