// The ring_hash picker, which uses consistent hashing to send calls with the same key to the same
// endpoint. It suits servers that keep state per key. The key is the call's `hashKey`, or else the
// metadata header that the config names. Calls without a key go to a random endpoint. The keys of
// an unreachable endpoint are spread over the others.

import { HashRing } from "../../../base/collections/hash-ring.ts";
import { hashText } from "../../../base/text/hash-text.ts";
import type { Metadata } from "../metadata.ts";
import type { Subchannel } from "../subchannel/subchannel.ts";
import type { PickedCall } from "./balancer.ts";
import type { Picker } from "./spread-balancer.ts";

export class RingHash implements Picker {
  readonly #header: string;
  readonly #random: () => number;
  #subchannels: readonly Subchannel[] = [];
  /**
   * The endpoints and weights that the ring was built from, as JSON. The ring is rebuilt only when
   * they change.
   */
  #ringKey = "";
  #ring = new HashRing([]);

  /** `header` names the metadata header that holds the key, or is "" if there is none. */
  constructor(header: string, random: () => number) {
    this.#header = header;
    this.#random = random;
  }

  update(_ready: readonly Subchannel[], all: readonly Subchannel[]): void {
    if (all === this.#subchannels) return;
    this.#subchannels = all;
    const owners = all.map(({ endpoint, traits }) => ({
      name: endpoint.path ?? `${endpoint.host}:${endpoint.port}`,
      weight: traits.weight,
    }));
    const ringKey = JSON.stringify(owners);
    if (ringKey === this.#ringKey) return;
    this.#ringKey = ringKey;
    this.#ring = new HashRing(owners);
  }

  pick({ options }: PickedCall): Subchannel | undefined {
    const key = options.hashKey ?? this.#headerOf(options.metadata);
    const hash = key === "" ? this.#random() * 0x1_0000_0000 : hashText(key);
    const ring = this.#ring;
    const first = ring.find(hash);
    for (let i = 0; i < ring.size; i++) {
      const subchannel = this.#subchannels[ring.ownerAt((first + i) % ring.size)] as Subchannel;
      if (subchannel.isUsable) return subchannel;
      // This endpoint is still connecting. Wait for it, because a key sent elsewhere now would move
      // back moments later.
      if (!subchannel.isFailing) return undefined;
    }
    return undefined;
  }

  #headerOf(metadata: Metadata | undefined): string {
    if (this.#header === "" || metadata === undefined) return "";
    return metadata.getAll(this.#header).join(",");
  }
}
