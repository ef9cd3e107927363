// The token provider for JSON Web Tokens. These tokens are not in the Raft log, so each member
// verifies a token the first time it sees it. A signature check costs about a hundred times as much
// as a call, so checks run off the main thread in a fair queue. Verified tokens are kept in a
// bounded cache.

import type { Clock } from "../../../io/time/clock.ts";
import type { AuthInfo } from "../../auth/auth-info.ts";
import type { AuthStore } from "../../auth/auth-store.ts";
import { FairQueue } from "./fair-queue.ts";
import type { JwtSigner, UnverifiedJwt } from "./jwt-signer.ts";
import type { Requester } from "./password-workers.ts";
import type { TokenHolder, TokenProvider } from "./token-provider.ts";

const maxCachedTokens = 10_000;
const maxRefused = 256;
const maxWaitingPerSender = 1024;
const maxWaiting = 16_384;

export interface JwtDependencies {
  readonly auth: AuthStore;
  readonly clock: Clock;
  readonly signer: JwtSigner;
}

class JwtToken implements TokenHolder {
  readonly #info: AuthInfo;
  readonly #expiresWallMs: number;
  readonly #clock: Clock;

  constructor(info: AuthInfo, expiresWallMs: number, clock: Clock) {
    this.#info = info;
    this.#expiresWallMs = expiresWallMs;
    this.#clock = clock;
  }

  use(): AuthInfo | undefined {
    return this.#clock.wallNow() < this.#expiresWallMs ? this.#info : undefined;
  }
}

export class JwtTokenProvider implements TokenProvider {
  readonly #dependencies: JwtDependencies;
  readonly #verified = new Map<string, JwtToken>();
  /**
   * Recently rejected tokens. This keeps a held call from verifying its token a second time when it
   * is served.
   */
  readonly #refused = new Set<string>();
  readonly #verifying = new Map<string, Promise<void>>();
  readonly #queue = new FairQueue({
    concurrency: 1,
    maxWaitingPerSender,
    maxWaiting,
  });

  constructor(dependencies: JwtDependencies) {
    this.#dependencies = dependencies;
  }

  find(token: string): TokenHolder | undefined {
    const known = this.#verified.get(token);
    if (known !== undefined || this.#refused.has(token)) return known;
    const read = this.#read(token);
    if (read === undefined || !this.#dependencies.signer.isSignedNow(read)) return undefined;
    return this.#cache(token, read);
  }

  isUndecided(token: string): boolean {
    if (this.#verified.has(token) || this.#refused.has(token)) return false;
    return this.#read(token) !== undefined;
  }

  whenDecided(token: string, requester: Requester): Promise<void> {
    const verifying = this.#verifying.get(token);
    if (verifying !== undefined) return verifying;
    // The job is not tied to this call's cancellation, because other calls may wait for the same
    // token.
    const decided = this.#queue
      .run(requester.sender, () => this.#verify(token))
      .finally(() => this.#verifying.delete(token));
    this.#verifying.set(token, decided);
    return decided;
  }

  newSeed(): string {
    return "";
  }

  issue(user: string): Promise<string> {
    const { auth, clock, signer } = this.#dependencies;
    return signer.issue(user, auth.revision, clock.wallNow());
  }

  close(): void {
    this.#verified.clear();
  }

  async #verify(token: string): Promise<void> {
    const read = this.#read(token);
    if (read === undefined) return;
    if (await this.#dependencies.signer.isSigned(read)) {
      this.#cache(token, read);
      return;
    }
    this.#refused.add(token);
    if (this.#refused.size <= maxRefused) return;
    const [oldest] = this.#refused;
    this.#refused.delete(oldest as string);
  }

  #read(token: string): UnverifiedJwt | undefined {
    return this.#dependencies.signer.read(token, this.#dependencies.clock.wallNow());
  }

  #cache(token: string, read: UnverifiedJwt): JwtToken {
    const { auth, clock } = this.#dependencies;
    const made = new JwtToken(auth.infoOf(read.user, read.revision), read.expiresWallMs, clock);
    this.#verified.set(token, made);
    if (this.#verified.size > maxCachedTokens) {
      const [oldest] = this.#verified.keys();
      this.#verified.delete(oldest as string);
    }
    return made;
  }
}
