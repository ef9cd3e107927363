// Assigns keys to peers by consistent hashing. When a peer joins or leaves, only the keys adjacent
// to its points on the ring move. Peers with the same list compute the same owners.

import { HashRing } from "../../base/collections/hash-ring.ts";
import { hashText } from "../../base/text/hash-text.ts";

export class PeerRing {
  /** The peers' addresses, sorted and without duplicates. */
  readonly addresses: readonly string[];
  readonly #ring: HashRing;

  constructor(addresses: Iterable<string>) {
    // Sorting makes every peer break hash ties in the same way.
    this.addresses = [...new Set(addresses)].sort();
    this.#ring = new HashRing(this.addresses.map((name) => ({ name, weight: 1 })));
  }

  /** Returns the address of the key's owner, or undefined if there are no peers. */
  ownerOf(key: string): string | undefined {
    if (this.addresses.length === 0) return undefined;
    return this.addresses[this.#ring.ownerAt(this.#ring.find(hashText(key)))];
  }
}
