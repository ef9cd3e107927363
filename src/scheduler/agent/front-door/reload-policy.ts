// Decides whether a Caddy that serves the right names needs a reload nevertheless.
//
// A reload closes WebSockets, so an upgrade of Portal alone does not cause one. The configuration
// of an earlier release stays until a site needs something that it lacks.
//
// Caddy stops ordering a certificate after 30 days, or sooner with the configuration of 0.4.0. Only
// a reload makes it start again. While it is still trying, a reload would merely reset its backoff.

import { join } from "node:path";
import { isDeepStrictEqual } from "node:util";
import type { Disk } from "../../../io/disk/disk.ts";
import type { Clock } from "../../../io/time/clock.ts";
import { hasRules, notFoundPath, type Site } from "../../shared/model/site.ts";
import type { CaddyAdmin } from "./caddy-admin.ts";
import { type CaddyConfig, caddyConfig, levels, tlsHostsOf } from "./caddy-config.ts";
import type { CertificateState } from "./check-certificates.ts";
import { asSeenByCaddy, type FrontDoorOptions } from "./front-door-options.ts";
import type { Edition } from "./rule-routes.ts";

export interface ReloadPolicyDependencies {
  readonly admin: Pick<CaddyAdmin, "canDelayClose">;
  readonly disk: Pick<Disk, "list" | "exists">;
  readonly clock: Clock;
}

/** Caddy's longest backoff is six hours. */
const maxSilenceMs = 7 * 3_600_000;

export class ReloadPolicy {
  readonly #options: FrontDoorOptions;
  readonly #dependencies: ReloadPolicyDependencies;
  #needsRules = false;
  #needsCompression = false;
  #canDelayClose: boolean | undefined;
  #loadedAt = Number.NEGATIVE_INFINITY;
  /** The time of Caddy's last known attempt, for each name whose certificate is missing or overdue. */
  #attempts = new Map<string, number>();

  constructor(options: FrontDoorOptions, dependencies: ReloadPolicyDependencies) {
    this.#options = options;
    this.#dependencies = dependencies;
  }

  noteSite(site: Site | undefined): void {
    this.#needsRules ||= hasRules(site);
    this.#needsCompression ||= site?.compress === true;
  }

  /** Takes the states of all names. An attempt is remembered after Caddy has rotated its log. */
  noteCertificates(states: ReadonlyMap<string, CertificateState>): void {
    const now = this.#dependencies.clock.wallNow();
    const pending = [...states].filter(([, { warning }]) => warning);
    this.#attempts = new Map(
      pending.map(([host, { failedAt }]) => [host, failedAt ?? this.#attempts.get(host) ?? now]),
    );
  }

  noteLoaded(): void {
    this.#loadedAt = this.#dependencies.clock.wallNow();
  }

  /** `isFollower` says whether another machine orders the certificates. */
  async needsReload(running: CaddyConfig, isFollower: boolean): Promise<boolean> {
    if (this.#hasGivenUp()) return true;
    const [settings, hosts] = [asSeenByCaddy(this.#options), tlsHostsOf(running)];
    const needed = isFollower ? "shared" : this.#needsRules ? "rules" : "basic";
    const isLoaded = (edition: Edition) =>
      levels
        .slice(levels.indexOf(needed))
        .some((level) =>
          [true, false].some((canDelay) =>
            isDeepStrictEqual(running, caddyConfig(settings, hosts, canDelay, level, edition)),
          ),
        );
    if (isLoaded("current")) return false;
    return !isLoaded("0.4.0") || (await this.#hasNotFoundPage()) || this.#couldCompressMore();
  }

  #hasGivenUp(): boolean {
    const limit = this.#dependencies.clock.wallNow() - maxSilenceMs;
    return this.#loadedAt < limit && [...this.#attempts.values()].some((at) => at < limit);
  }

  /** The copies that 0.4.0 made lack the page, so the reload waits for such a site's next deploy. */
  async #hasNotFoundPage(): Promise<boolean> {
    const { disk } = this.#dependencies;
    const root = join(this.#options.dataFolder, "public");
    for (const name of await disk.list(root))
      if (await disk.exists(join(root, name, notFoundPath))) return true;
    return false;
  }

  /** Only a Caddy whose reloads leave WebSockets open can compress partial bodies safely. */
  async #couldCompressMore(): Promise<boolean> {
    if (!this.#needsCompression) return false;
    this.#canDelayClose ??= await this.#dependencies.admin.canDelayClose();
    return this.#canDelayClose;
  }
}
