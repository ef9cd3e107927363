// Protects against DNS rebinding, in which an attacker points a domain at this machine so that a
// web page can read from it. The Host header must be an IP address, this machine's name or a
// configured name. Other hosts are allowed only with credentials that the store verifies, which a
// page cannot forge.

import { hostname } from "node:os";
import type { Client } from "../../../client/client.ts";
import { hasReason } from "../../../client/errors.ts";
import { hasCredentials, type Refusal, type RequestHead } from "./session.ts";

export interface HostGuardOptions {
  /** Host names to accept in addition to IP addresses and the machine's own name. */
  readonly hosts?: readonly string[];
  /**
   * Client of the store that verifies tokens. Without it, credentials never make an unknown host
   * acceptable.
   */
  readonly client?: { readonly auth: Pick<Client["auth"], "status"> } | undefined;
}

const authStatusCacheMs = 5_000;

export class HostGuard {
  readonly #names: ReadonlySet<string>;
  readonly #client: HostGuardOptions["client"];
  #authEnabledUntilMs = Number.NEGATIVE_INFINITY;

  constructor({ hosts = [], client }: HostGuardOptions) {
    this.#names = new Set([hostname(), ...hosts].map((name) => name.toLowerCase()));
    this.#client = client;
  }

  /**
   * Returns the rejection, or undefined if the request is allowed. Rejects with a PortalError if
   * the store does not respond.
   */
  async refuse({ method, headers }: RequestHead): Promise<Refusal | undefined> {
    const host = headers.host ?? "";
    if (this.#isOwnName(host)) return undefined;
    // A change must not rely on the cache, because any token is accepted once authentication is off.
    if (method !== "GET" && method !== "HEAD") this.#authEnabledUntilMs = Number.NEGATIVE_INFINITY;
    if (hasCredentials(headers) && (await this.#isAuthEnabled())) return undefined;
    return {
      status: 421,
      code: "unknown-host",
      message: `This server does not accept the host name "${host.slice(0, 255)}".`,
      hint: "Open it by its IP address or host name, start it with --host-name, or sign in first.",
    };
  }

  #isOwnName(host: string): boolean {
    const name = host.replace(/:\d+$/, "").toLowerCase();
    if (/^\[[0-9a-f:.]+\]$/.test(name) || /^\d+\.\d+\.\d+\.\d+$/.test(name)) return true;
    return name === "localhost" || name.endsWith(".localhost") || this.#names.has(name);
  }

  /** Whether authentication is on. If it is off, the store accepts any token. */
  async #isAuthEnabled(): Promise<boolean> {
    if (this.#client === undefined) return false;
    const now = performance.now();
    if (now < this.#authEnabledUntilMs) return true;
    const isOn = await this.#client.auth.status().then(
      ({ enabled }) => enabled,
      (error: unknown) => {
        if (hasReason(error, "userEmpty") || hasReason(error, "permissionDenied")) return true;
        throw error;
      },
    );
    if (isOn) this.#authEnabledUntilMs = now + authStatusCacheMs;
    return isOn;
  }
}
