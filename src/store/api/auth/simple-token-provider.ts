// The token provider for simple tokens. A login proposes a random seed, and every member derives
// the same token from that seed and the log index. A lagging member learns a token late, so a call
// whose token refers to an unapplied entry waits for a limited time. A member that sends its clients
// away does so with those calls too.
//
// A token is issued only after its entry is committed, so a write waits only until the member has caught
// up. Otherwise a token from before a restore would hold up its connection's writes for the whole time.

import { randomInt } from "node:crypto";
import { repeat } from "../../../base/async/repeat.ts";
import type { Clock, Timer } from "../../../io/time/clock.ts";
import { EtcdErrors, outOfService, toStatusError } from "../../../wire/errors.ts";
import type { RefusableCall } from "../../../wire/repeated-calls.ts";
import type { AuthChange, AuthStore } from "../../auth/auth-store.ts";
import { type SimpleToken, SimpleTokens } from "./simple-tokens.ts";
import type { TokenProvider, TokenRequester } from "./token-provider.ts";

const letters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ";
const seedLength = 16;
const sweepMs = 1000;
const pollMs = 20;
/** This many tokens use about 60 MB of memory. */
const maxTokens = 200_000;
const manyPerUser = 1000;
const maxWaiters = 10_000;

export interface SimpleTokenOptions {
  readonly ttlMs: number;
  /** Maximum time that a call waits for its token's log entry to be applied. */
  readonly waitMs: number;
}

export interface SimpleTokenDependencies {
  readonly auth: AuthStore;
  readonly clock: Clock;
  readonly appliedIndex: () => number;
  readonly refuses?: (call: RefusableCall) => boolean;
  /** Calls back once the member has applied all entries that are committed now, or never if that fails. */
  readonly whenCaughtUp?: (onCaughtUp: () => void) => void;
}

interface Waiter {
  readonly token: string;
  readonly call: RefusableCall;
  readonly index: number;
  readonly untilMs: number;
  readonly isWanted: () => boolean;
  readonly resolve: () => void;
  readonly reject: (error: Error) => void;
}

export class SimpleTokenProvider implements TokenProvider {
  readonly #options: SimpleTokenOptions;
  readonly #dependencies: SimpleTokenDependencies;
  readonly #tokens: SimpleTokens;
  /** Starts with the first token, so that a member without users does not wake up for it. */
  #sweeps: Timer | undefined;
  readonly #waiters = new Set<Waiter>();
  #polls: Timer | undefined;

  constructor(options: SimpleTokenOptions, dependencies: SimpleTokenDependencies) {
    this.#options = options;
    this.#dependencies = dependencies;
    this.#tokens = new SimpleTokens({ ttlMs: options.ttlMs, maxTokens, manyPerUser });
    const { auth } = dependencies;
    auth.onTokenAssigned = (user, token) => this.#assign(user, token);
    auth.onChanged = (change) => this.#onChanged(change);
  }

  find(token: string): SimpleToken | undefined {
    return this.#tokens.find(token);
  }

  isUndecided(token: string): boolean {
    return (
      this.#tokens.find(token) === undefined && indexOf(token) >= this.#dependencies.appliedIndex()
    );
  }

  whenDecided(
    token: string,
    { isWanted, blocksOthers, call = {} }: Partial<TokenRequester>,
  ): Promise<void> {
    if (this.#waiters.size >= maxWaiters) {
      return Promise.reject(toStatusError(EtcdErrors.tooManyRequests));
    }
    const { clock } = this.#dependencies;
    const untilMs = clock.now() + this.#options.waitMs;
    this.#polls ??= repeat(clock, pollMs, () => this.#poll());
    return new Promise((resolve, reject) => {
      const index = indexOf(token);
      const waiter = {
        token,
        call,
        index,
        untilMs,
        isWanted: isWanted ?? (() => true),
        resolve,
        reject,
      };
      this.#waiters.add(waiter);
      if (blocksOthers) this.#dependencies.whenCaughtUp?.(() => this.#end(waiter));
    });
  }

  newSeed(): string {
    return Array.from({ length: seedLength }, () => letters[randomInt(letters.length)]).join("");
  }

  issue(_user: string, logged: string): Promise<string> {
    return Promise.resolve(logged);
  }

  close(): void {
    const { auth } = this.#dependencies;
    auth.onTokenAssigned = undefined;
    auth.onChanged = undefined;
    this.#sweeps?.cancel();
    this.#polls?.cancel();
    for (const waiter of this.#waiters) waiter.resolve();
    this.#waiters.clear();
  }

  #assign(user: string, token: string): void {
    const { auth, clock } = this.#dependencies;
    const passwordHash = auth.user(user)?.passwordHash ?? "";
    this.#tokens.assign(token, user, passwordHash, clock.now());
    this.#sweeps ??= repeat(clock, sweepMs, () => this.#tokens.sweep(clock.now()));
    for (const waiter of this.#waiters) if (waiter.token === token) this.#end(waiter);
  }

  #onChanged({ type, user }: AuthChange): void {
    const { auth } = this.#dependencies;
    if (type === "disabled") this.#tokens.revokeWhere(() => true);
    else if (type === "userDeleted" || type === "passwordChanged") {
      this.#tokens.revokeUser(user ?? "");
    } else if (type === "adopted") {
      // A snapshot replaced the auth store, so changed passwords can be found only by comparing
      // hashes.
      this.#tokens.revokeWhere((token) => {
        const now = auth.enabled ? auth.user(token.user) : undefined;
        return now?.passwordHash !== token.passwordHash;
      });
    }
  }

  #poll(): void {
    const applied = this.#dependencies.appliedIndex();
    const nowMs = this.#dependencies.clock.now();
    for (const waiter of this.#waiters) {
      if (waiter.index < applied || nowMs >= waiter.untilMs || !waiter.isWanted())
        this.#end(waiter);
      else if (this.#dependencies.refuses?.(waiter.call))
        this.#end(waiter, toStatusError(outOfService));
    }
  }

  #end(waiter: Waiter, error?: Error): void {
    this.#waiters.delete(waiter);
    if (error) waiter.reject(error);
    else waiter.resolve();
    if (this.#waiters.size > 0) return;
    this.#polls?.cancel();
    this.#polls = undefined;
  }
}

/**
 * Returns the log index in a simple token, or -1 if the text is not a simple token. The login is
 * the entry after that index.
 */
function indexOf(token: string): number {
  const match = /^[^.]*\.(\d{1,16})$/.exec(token);
  return match === null ? -1 : Number(match[1]);
}
