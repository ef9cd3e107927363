// Keeps each client of a site on one instance. Three rules apply, in this order:
//
// 1. A cookie names the instance. It survives a change of the client's address. A site with one
//    instance sets none, because it has a choice only for the few seconds of an update.
// 2. A table remembers the instance of each client address. It serves clients without cookies, such
//    as socket.io outside a browser, and does not move them when an instance is added.
// 3. Rendezvous hashing of the address decides, so that concurrent first requests, other agents and
//    a restarted forwarder all choose the same instance.

import { createHash } from "node:crypto";
import type { Clock } from "../../../io/time/clock.ts";
import type { InstanceRef } from "./backend-pool.ts";

export interface Session {
  /** See `ConnectOptions.rank`. */
  readonly rank: (instance: InstanceRef) => number;
  /** Records the chosen instance. Returns a Set-Cookie value if the client needs a new cookie. */
  readonly pin: (instance: InstanceRef) => string | undefined;
}

/** Beyond this, the least recently seen addresses are forgotten. */
const maxAddresses = 50_000;
const maxIdleMs = 600_000;

export class StickySessions {
  setsCookies = false;
  readonly #cookieName: string;
  readonly #clock: Clock;
  /** Addresses move to `#earlier` together, and are forgotten unless they are seen again. */
  #recent = new Map<string, string>();
  #earlier = new Map<string, string>();
  #rotateAtMs = 0;
  readonly #tags = new WeakMap<InstanceRef, number>();

  constructor(worker: string, clock: Clock) {
    // Sites on different ports of one host share their cookies.
    this.#cookieName = `portal-${hash(worker).toString(36)}`;
    this.#clock = clock;
  }

  sessionOf(address: string, cookies = ""): Session {
    const named = Number.parseInt(cookies.split(`${this.#cookieName}=`, 2)[1] ?? "", 36);
    const remembered = () => this.#recent.get(address) ?? this.#earlier.get(address);
    return {
      rank: (instance) => {
        if (this.#tagOf(instance) === named) return -2;
        return instance.id === remembered() ? -1 : mix(this.#tagOf(instance), address);
      },
      pin: (instance) => {
        const tag = this.#tagOf(instance);
        if (tag === named) return undefined;
        this.#remember(address, instance.id);
        if (!this.setsCookies) return undefined;
        return `${this.#cookieName}=${tag.toString(36)}; Path=/; HttpOnly; SameSite=Lax`;
      },
    };
  }

  #tagOf(instance: InstanceRef): number {
    const tag = this.#tags.get(instance) ?? hash(instance.id);
    this.#tags.set(instance, tag);
    return tag;
  }

  #remember(address: string, id: string): void {
    if (this.#recent.size >= maxAddresses / 2 || this.#clock.now() >= this.#rotateAtMs) {
      this.#earlier = this.#recent;
      this.#recent = new Map();
      this.#rotateAtMs = this.#clock.now() + maxIdleMs;
    }
    this.#recent.set(address, id);
  }
}

/** A hash that is cheap enough for every request. */
function mix(seed: number, text: string): number {
  let value = seed;
  for (let at = 0; at < text.length; at++)
    value = Math.imul(value ^ (value >>> 15) ^ text.charCodeAt(at), 0x9e37_79b1);
  return value >>> 0;
}

function hash(text: string): number {
  return createHash("sha256").update(text).digest().readUInt32BE();
}
