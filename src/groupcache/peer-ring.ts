// Which peer owns a key. When a peer comes or goes only the keys next to its places on the ring move. Peers with the same
// list come to the same owners.

import { HashRing } from "../base/collections/hash-ring.ts";
import { hashText } from "../base/text/hash-text.ts";

export class PeerRing {
  /** Sorted, without doubles. */
  readonly addresses: readonly string[];
  readonly #ring: HashRing;

  constructor(addresses: Iterable<string>) {
    // Where two peers have the same place the order of their addresses decides, for everybody alike.
    this.addresses = [...new Set(addresses)].sort();
    this.#ring = new HashRing(this.addresses.map((name) => ({ name, weight: 1 })));
  }

  /** Undefined only when there are no peers. */
  ownerOf(key: string): string | undefined {
    if (this.addresses.length === 0) return undefined;
    return this.addresses[this.#ring.ownerAt(this.#ring.find(hashText(key)))];
  }
}
