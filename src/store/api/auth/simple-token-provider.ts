// Simple tokens of a cluster: a login carries a random word through the log, and every member makes the same token of
// it and of the entry's place. A member that lags behind learns tokens late; calls with a token from further on in the
// log wait for that, a while.

import { randomInt } from "node:crypto";
import { repeat } from "../../../base/async/repeat.ts";
import type { Clock, Timer } from "../../../io/time/clock.ts";
import { EtcdErrors, toStatusError } from "../../../wire/errors.ts";
import type { AuthChange, AuthStore } from "../../auth/auth-store.ts";
import { type SimpleToken, SimpleTokens } from "./simple-tokens.ts";
import type { TokenKind } from "./token-provider.ts";

const letters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ";
const seedLength = 16;
const sweepMs = 1000;
const pollMs = 20;
/** About 60 MB of memory. */
const maxTokens = 200_000;
const manyPerUser = 1000;
const maxWaiters = 10_000;

export interface SimpleTokenOptions {
  readonly ttlMs: number;
  /** How long a call waits for the log. */
  readonly waitMs: number;
}

export interface SimpleTokenDependencies {
  readonly auth: AuthStore;
  readonly clock: Clock;
  readonly appliedIndex: () => number;
}

interface Waiter {
  readonly token: string;
  readonly index: number;
  readonly untilMs: number;
  readonly isWanted: () => boolean;
  readonly resolve: () => void;
}

export class SimpleTokenKind implements TokenKind {
  readonly #options: SimpleTokenOptions;
  readonly #parts: SimpleTokenDependencies;
  readonly #tokens: SimpleTokens;
  readonly #sweeps: Timer;
  readonly #waiters = new Set<Waiter>();
  #polls: Timer | undefined;

  constructor(options: SimpleTokenOptions, parts: SimpleTokenDependencies) {
    this.#options = options;
    this.#parts = parts;
    this.#tokens = new SimpleTokens({ ttlMs: options.ttlMs, tokensMax: maxTokens, manyPerUser });
    const { auth, clock } = parts;
    auth.onTokenAssigned = (user, token) => this.#assign(user, token);
    auth.onChanged = (change) => this.#onChanged(change);
    this.#sweeps = repeat(clock, sweepMs, () => this.#tokens.sweep(clock.now()));
  }

  find(token: string): SimpleToken | undefined {
    return this.#tokens.find(token);
  }

  isUndecided(token: string): boolean {
    return this.#tokens.find(token) === undefined && indexOf(token) >= this.#parts.appliedIndex();
  }

  whenDecided(token: string, { isWanted }: { readonly isWanted?: () => boolean }): Promise<void> {
    if (this.#waiters.size >= maxWaiters) {
      return Promise.reject(toStatusError(EtcdErrors.tooManyRequests));
    }
    const { clock } = this.#parts;
    const untilMs = clock.now() + this.#options.waitMs;
    this.#polls ??= repeat(clock, pollMs, () => this.#poll());
    return new Promise((resolve) => {
      const index = indexOf(token);
      this.#waiters.add({ token, index, untilMs, isWanted: isWanted ?? (() => true), resolve });
    });
  }

  newSeed(): string {
    return Array.from({ length: seedLength }, () => letters[randomInt(letters.length)]).join("");
  }

  issue(_user: string, logged: string): Promise<string> {
    return Promise.resolve(logged);
  }

  close(): void {
    const { auth } = this.#parts;
    auth.onTokenAssigned = undefined;
    auth.onChanged = undefined;
    this.#sweeps.cancel();
    this.#polls?.cancel();
    for (const waiter of this.#waiters) waiter.resolve();
    this.#waiters.clear();
  }

  #assign(user: string, token: string): void {
    const { auth, clock } = this.#parts;
    const passwordHash = auth.user(user)?.passwordHash ?? "";
    this.#tokens.assign(token, user, passwordHash, clock.now());
    for (const waiter of this.#waiters) if (waiter.token === token) this.#end(waiter);
  }

  #onChanged({ type, user }: AuthChange): void {
    const { auth } = this.#parts;
    if (type === "disabled") this.#tokens.revokeWhere(() => true);
    else if (type === "userDeleted" || type === "passwordChanged") {
      this.#tokens.revokeUser(user ?? "");
    } else if (type === "adopted") {
      // Another database took this one's place: which passwords changed meanwhile is only seen by them.
      this.#tokens.revokeWhere((token) => {
        const now = auth.enabled ? auth.user(token.user) : undefined;
        return now?.passwordHash !== token.passwordHash;
      });
    }
  }

  #poll(): void {
    const applied = this.#parts.appliedIndex();
    const nowMs = this.#parts.clock.now();
    for (const waiter of this.#waiters) {
      if (waiter.index < applied || nowMs >= waiter.untilMs || !waiter.isWanted())
        this.#end(waiter);
    }
  }

  #end(waiter: Waiter): void {
    this.#waiters.delete(waiter);
    waiter.resolve();
    if (this.#waiters.size > 0) return;
    this.#polls?.cancel();
    this.#polls = undefined;
  }
}

/** The place in the log that a token names: it is made by the entry after it. -1 for what is no such token. */
function indexOf(token: string): number {
  const match = /^[^.]*\.(\d{1,16})$/.exec(token);
  return match === null ? -1 : Number(match[1]);
}
