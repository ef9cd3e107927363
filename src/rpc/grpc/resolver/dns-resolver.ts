// Resolves a host name with the system resolver. It repeats the lookup periodically and after a
// lost connection, subject to a minimum interval. A failed lookup is retried with exponential
// backoff.

import { backoffDelayMs } from "../../../base/async/backoff.ts";
import { errorText } from "../../../base/error-text.ts";
import type { HostNames } from "../../../io/dns/host-names.ts";
import type { Timer } from "../../../io/time/clock.ts";
import { connectionBackoff } from "../subchannel/subchannel.ts";
import { type Endpoint, targetText } from "../target.ts";
import { DnsServiceConfig, type DnsServiceConfigDependencies } from "./dns-service-config.ts";
import type { Resolver, ResolverListener } from "./resolver.ts";

/** Controls when a channel looks up its host name, and which records it reads. */
export interface DnsResolverOptions {
  /** Interval between periodic lookups. Default 60 s. */
  readonly refreshMs?: number;
  /** Minimum time after a lookup before a lost connection triggers another one. Default 30 s. */
  readonly minIntervalMs?: number;
  /**
   * Whether to also read the service config from the TXT record of _grpc_config.HOST. Default
   * false.
   */
  readonly serviceConfig?: boolean;
}

export interface DnsResolverDependencies extends DnsServiceConfigDependencies {
  readonly hostNames: HostNames;
}

/** Maximum number of addresses used from one lookup. */
const maxAddresses = 1_000;

export class DnsResolver implements Resolver {
  readonly #endpoint: Endpoint;
  readonly #options: DnsResolverOptions;
  readonly #dependencies: DnsResolverDependencies;
  readonly #listener: ResolverListener;
  readonly #config: DnsServiceConfig | undefined;
  #timer: Timer | undefined;
  #dueMs = 0;
  #lastLookupMs = 0;
  #failures = 0;
  #isResolving = false;
  #isClosed = false;

  /**
   * The host of `endpoint` is the name to resolve. Its other fields apply to every resolved
   * address.
   */
  constructor(
    endpoint: Endpoint,
    options: DnsResolverOptions,
    dependencies: DnsResolverDependencies,
    listener: ResolverListener,
  ) {
    this.#endpoint = endpoint;
    this.#options = options;
    this.#dependencies = dependencies;
    this.#listener = listener;
    if (options.serviceConfig) this.#config = new DnsServiceConfig(endpoint.host, dependencies);
    void this.#resolve();
  }

  resolveNow(): void {
    // While lookups are failing, the backoff decides when to try again.
    if (this.#isResolving || this.#failures > 0) return;
    const minIntervalMs = this.#options.minIntervalMs ?? 30_000;
    const earliestMs = this.#lastLookupMs + minIntervalMs;
    if (earliestMs < this.#dueMs) this.#resolveAt(earliestMs);
  }

  close(): void {
    this.#isClosed = true;
    this.#timer?.cancel();
    this.#config?.close();
  }

  async #resolve(): Promise<void> {
    const { clock, hostNames, random } = this.#dependencies;
    const { host } = this.#endpoint;
    this.#isResolving = true;
    this.#lastLookupMs = clock.now();
    let addresses: readonly string[] = [];
    let reason = "the lookup returned no addresses";
    const configRead = this.#config?.refresh();
    try {
      addresses = await hostNames.addressesOf(host);
      if (addresses.length > 0) await configRead;
    } catch (error) {
      reason = errorText(error);
    }
    this.#isResolving = false;
    if (this.#isClosed) return;
    if (addresses.length > 0) {
      this.#failures = 0;
      this.#resolveAt(clock.now() + (this.#options.refreshMs ?? 60_000));
      this.#report(addresses);
      return;
    }
    this.#resolveAt(clock.now() + backoffDelayMs(connectionBackoff, this.#failures++, random));
    const text = `cannot look up the name ${host}: ${reason}`;
    if (this.#listener.onLookupFailed) this.#listener.onLookupFailed(text);
    else this.#listener.onFailed(text);
  }

  #report(addresses: readonly string[]): void {
    const { authority } = this.#endpoint;
    const endpoints = [...new Set(addresses)].slice(0, maxAddresses).map((host) => ({
      address: targetText({ ...this.#endpoint, host }),
      authority,
    }));
    const serviceConfig = this.#config?.value;
    this.#listener.onResolved({ endpoints, ...(serviceConfig && { serviceConfig }) });
  }

  #resolveAt(dueMs: number): void {
    const { clock } = this.#dependencies;
    this.#timer?.cancel();
    this.#dueMs = dueMs;
    const delayMs = Math.max(0, dueMs - clock.now());
    this.#timer = clock.setTimer(delayMs, () => void this.#resolve(), { unref: true });
  }
}
