// Gives every front door every certificate, with one order at the authority.
//
// Each Caddy manages all names as if it were alone. The agents make their separate storages behave
// like a shared one, which Caddy already knows how to use:
//
// - The newest certificate of a name is copied from any storage to the store, and from there to all
//   other storages. Caddy looks into its storage before each order and renewal, and loads what it
//   finds. A renewal therefore needs no reload, which would close WebSockets.
// - On all machines but the issuer (door-group.ts), the agent holds the lock that Caddy takes before
//   an order. The lock has a deadline, so a machine orders for itself if the issuer does not succeed
//   in time. That also holds while its agent or the store is down.
// - The authority's HTTP challenge may reach any machine, whose forwarder relays it to the issuer
//   (forwarder/domain-listener.ts). Copying the challenge through the store would race with the
//   authority's request.
//
// Loading the certificates through Caddy's configuration was rejected, because each renewal would be
// a reload, and no machine could take over without another one.

import type { LiveView } from "../../../client/watch/live-view.ts";
import { type Certificate, certificateSchema } from "../../shared/model/door-records.ts";
import { keys, prefixes } from "../../shared/model/keys.ts";
import { recordOf } from "../../shared/store/record.ts";
import {
  type Entry,
  putJson,
  type StoreDependencies,
  unchangedKey,
} from "../../shared/store/store.ts";
import type { CaddyStorage } from "./caddy-storage.ts";

export interface SharedCertificatesDependencies extends StoreDependencies<"commit"> {
  readonly storage: CaddyStorage;
  readonly view: Pick<LiveView, "get" | "under">;
}

interface NameState {
  /** What the last check was based on. A change makes the next one due. */
  basis?: string;
  checkAtMs?: number;
  missingSinceMs?: number | undefined;
  /** The deadline of the lock that this agent has written last, or 0 if it has removed the lock. */
  lockedUntilMs?: number;
}

/** How soon a renewal in Caddy's storage is noticed. A missing certificate is checked at each call. */
const checkMs = 30_000;
/** The issuer waits until the other machines have opened their ports for the challenge. */
const firstOrderDelaysMs = { issuer: 3_000, others: 120_000 };

export class SharedCertificates {
  readonly #dependencies: SharedCertificatesDependencies;
  #names = new Map<string, NameState>();
  /** Set when a certificate has arrived for which Caddy is not waiting. The caller resets it. */
  needsReload = false;

  constructor(dependencies: SharedCertificatesDependencies) {
    this.#dependencies = dependencies;
  }

  /** Call this periodically, and before Caddy learns of a new name. It neither waits for the store nor rejects. */
  async sync(names: readonly string[], isIssuer: boolean): Promise<void> {
    const { clock, log, storage, view } = this.#dependencies;
    this.#names = new Map(names.map((name) => [name, this.#names.get(name) ?? {}]));
    for (const [name, state] of this.#names) {
      const basis = `${isIssuer} ${view.get(keys.certificate(storage.authority, name))?.modRevision}`;
      if (basis === state.basis && clock.now() < (state.checkAtMs ?? 0)) continue;
      state.basis = basis;
      state.checkAtMs = clock.now() + checkMs;
      await this.#syncName(name, state, isIssuer).catch((error) =>
        log.warn(`cannot share the certificate of ${name}, retrying`, { error }),
      );
    }
  }

  async #syncName(name: string, state: NameState, isIssuer: boolean): Promise<void> {
    const { clock, storage, view } = this.#dependencies;
    const key = keys.certificate(storage.authority, name);
    const entry = view.get(key);
    const nowMs = clock.wallNow();
    const ifValid = (it: Certificate | undefined) => (it && it.endMs > nowMs ? it : undefined);
    const own = ifValid(await storage.read(name));
    const stored = ifValid(entry && recordOf(certificateSchema, entry));
    const newest = stored && stored.startMs > (own?.startMs ?? 0) ? stored : own;
    if (newest && newest !== own) await storage.write(name, newest);
    else if (own && own.startMs > (stored?.startMs ?? 0)) this.#upload(key, entry, own);
    state.missingSinceMs = newest ? undefined : (state.missingSinceMs ?? nowMs);
    const firstOrderMs =
      (state.missingSinceMs ?? 0) + firstOrderDelaysMs[isIssuer ? "issuer" : "others"];
    const untilMs = !newest ? firstOrderMs : isIssuer ? 0 : renewalLockMs(newest, nowMs);
    // After a failed order, Caddy would not look into its storage for up to six hours.
    const isReleased = nowMs < (state.lockedUntilMs ?? 0) && untilMs === 0;
    this.needsReload ||= !own && newest !== undefined && !isReleased;
    if (untilMs !== state.lockedUntilMs) await storage.lock(name, untilMs);
    state.lockedUntilMs = untilMs;
    if (!newest) state.checkAtMs = 0;
  }

  /** Also deletes an expired certificate, so that they cannot pile up. The next check retries a failure. */
  #upload(key: string, entry: Entry | undefined, certificate: Certificate): void {
    const { store, clock, log, view } = this.#dependencies;
    const isExpired = (it: Entry) =>
      (recordOf(certificateSchema, it)?.endMs ?? 0) < clock.wallNow();
    const old = [...view.under(prefixes.certificates).values()].find(
      (it) => it !== entry && isExpired(it),
    );
    if (old) store.commit([unchangedKey(old.key, old)], [{ delete: old.key }]).catch(() => {});
    store
      .commit([unchangedKey(key, entry)], [putJson(key, certificate)])
      .catch((error) => log.warn(`cannot store ${key}, retrying`, { error }));
  }
}

/**
 * Returns the time before which a machine must leave the renewal to the issuer, or 0 if it needs no
 * lock yet. Caddy renews when a third of the lifetime is left, and a warning appears at a sixth.
 */
function renewalLockMs({ startMs, endMs }: Certificate, nowMs: number): number {
  return nowMs < (startMs + endMs) / 2 ? 0 : endMs - (endMs - startMs) / 4;
}
