// Between which revisions and versions the keys of each stretch lie, so that the newest or oldest keys of a long range
// are found by reading a few stretches. Learnt from the pages that such reads pass, and only in memory: a store that is
// never asked so has no zones, and pays nothing.
// Invariant: zones are in order and do not overlap; their bounds may be too wide, never too narrow.

import { isBelow, type KeySpan, lesserEnd } from "../key-span.ts";
import type { KeyMeta } from "../tables/row-codec.ts";

/** What keys are sorted and filtered by. */
export type KeyNumbers = Pick<KeyMeta, "main" | "create" | "version">;

/** Without keys, `least` lies above `most`. */
export interface Zone extends KeySpan {
  readonly least: KeyNumbers;
  readonly most: KeyNumbers;
}

const low: KeyNumbers = { main: 0, create: 0, version: 0 };
const top = Number.MAX_SAFE_INTEGER;
const high: KeyNumbers = { main: top, create: top, version: top };
/** Enough for 30 million keys. Beyond it all is forgotten, and learnt again. */
const maxZones = 65_536;

export class KeyZones {
  /** A zone is replaced and never changed: reads under way hold those of their revision. */
  readonly #zones: Zone[] = [];
  readonly #minKeys: number;

  /** Fewer than `minKeys` keys join the zone before them. */
  constructor(minKeys: number) {
    this.#minKeys = minKeys;
  }

  /** To be told of every put. A delete leaves the bounds too wide, until they are learnt again. */
  notePut(key: string, numbers: KeyNumbers): void {
    if (this.#zones.length === 0) return;
    const at = this.#firstReaching(key);
    const zone = this.#zones[at];
    if (zone && zone.start <= key) this.#zones[at] = widened(zone, [numbers]);
  }

  /** `keys` are all that are live in `span` now. */
  learn({ start, end }: KeySpan, keys: readonly KeyNumbers[]): void {
    const zones = this.#zones;
    if (zones.length >= maxZones) zones.length = 0;
    const from = this.#cutAt(start);
    const to = end === undefined ? zones.length : this.#cutAt(end);
    const before = zones[from - 1];
    if (before?.end === start && keys.length < this.#minKeys) {
      zones.splice(from - 1, to - from + 1, widened({ ...before, end }, keys));
    } else {
      zones.splice(from, to - from, widened({ start, end, least: high, most: low }, keys));
    }
  }

  /** Zones that cover exactly `span`, in order. */
  within(span: KeySpan): Zone[] {
    const found: Zone[] = [];
    let at = this.#firstReaching(span.start);
    let start: string | undefined = span.start;
    while (start !== undefined && isBelow(start, span.end)) {
      const next = this.#zones[at];
      const known: Zone | undefined = next && next.start <= start ? this.#zones[at++] : undefined;
      const end = lesserEnd(known ? known.end : next?.start, span.end);
      found.push({ start, end, least: known?.least ?? low, most: known?.most ?? high });
      start = end;
    }
    return found;
  }

  /** Splits the zone that reaches over `key`. Returns how many lie below it. */
  #cutAt(key: string): number {
    const at = this.#firstReaching(key);
    const zone = this.#zones[at];
    if (!zone || zone.start >= key) return at;
    this.#zones.splice(at, 1, { ...zone, end: key }, { ...zone, start: key });
    return at + 1;
  }

  /** The first zone that ends above `key`. */
  #firstReaching(key: string): number {
    let from = 0;
    let to = this.#zones.length;
    while (from < to) {
      const middle = (from + to) >>> 1;
      if (isBelow(key, (this.#zones[middle] as Zone).end)) to = middle;
      else from = middle + 1;
    }
    return from;
  }
}

/** A zone of whose keys nothing is known. */
export function unknownZone({ start, end }: KeySpan): Zone {
  return { start, end, least: low, most: high };
}

function widened(zone: Zone, keys: readonly KeyNumbers[]): Zone {
  const least = { ...zone.least };
  const most = { ...zone.most };
  for (const { main, create, version } of keys) {
    least.main = Math.min(least.main, main);
    least.create = Math.min(least.create, create);
    least.version = Math.min(least.version, version);
    most.main = Math.max(most.main, main);
    most.create = Math.max(most.create, create);
    most.version = Math.max(most.version, version);
  }
  return { start: zone.start, end: zone.end, least, most };
}
