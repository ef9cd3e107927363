// A cache of successful password checks, so that repeated logins by the same program skip bcrypt.
//
// The cache stores an HMAC of each password, under a random key that never leaves the process.
// Entries are keyed by the stored bcrypt hash, so changing a password invalidates its entry. Wrong
// passwords are never cached.

import { createHmac, randomBytes, timingSafeEqual } from "node:crypto";

const keyBytes = 32;
const maxUsers = 10_000;

export class VerifiedPasswords {
  readonly #key = randomBytes(keyBytes);
  readonly #byHash = new Map<string, Buffer>();

  /** Returns whether `password` has been verified against `hash`, the user's stored bcrypt hash. */
  has(hash: string, password: string): boolean {
    const known = this.#byHash.get(hash);
    return known !== undefined && timingSafeEqual(known, this.#digest(hash, password));
  }

  add(hash: string, password: string): void {
    this.#byHash.delete(hash);
    this.#byHash.set(hash, this.#digest(hash, password));
    if (this.#byHash.size <= maxUsers) return;
    const [oldest] = this.#byHash.keys();
    this.#byHash.delete(oldest as string);
  }

  #digest(hash: string, password: string): Buffer {
    return createHmac("sha256", this.#key).update(hash).update("\0").update(password).digest();
  }
}
