// Passwords that bcrypt has found right a short while ago, so that the hundredth login of the same program costs no
// bcrypt. Kept as a keyed hash, under a key that is made anew in each process and never leaves it; bound to the stored
// hash, so that a changed password is not known. A wrong password is never answered from here.

import { createHmac, randomBytes, timingSafeEqual } from "node:crypto";

const keyBytes = 32;
const maxUsers = 10_000;

export class VerifiedPasswords {
  readonly #key = randomBytes(keyBytes);
  readonly #byHash = new Map<string, Buffer>();

  /** `hash` is what is stored for the user. */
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
