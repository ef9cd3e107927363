// Walks a range of keys in order, and lets the caller skip ahead. The cursor only moves forward, so
// no key is returned twice, however often the walk has to start a new scan.
//
// The walk reads one revision. If that revision is compacted, it continues at the current one.
// Starting over might never finish on a store that compacts often, and cannot take back output.

import { latin1, latin1Bytes } from "../../base/bytes.ts";
import { Status } from "../../base/status.ts";
import type { Client } from "../../client/client.ts";
import { hasReason, isCompacted, PortalError } from "../../client/errors.ts";
import { isOpenEnded, keyAfter, prefixEnd } from "../../client/kv/key-range.ts";
import type { KeyValue } from "../../client/kv/key-value.ts";
import type { KeySpan } from "../key-files/stored-code.ts";
import { scanKeys } from "./scan-keys.ts";

export interface KeyWalkOptions {
  readonly prefix: Uint8Array;
  /** The first key to read. Defaults to the prefix. */
  readonly from?: Uint8Array;
  /** Defaults to the current revision. */
  readonly revision?: number;
  /** The time limit of each request. A scan that reaches it is resumed if it has made progress. */
  readonly timeoutMs?: number;
  /** The client's user. With it, a walk that is denied covers the keys that this user may read. */
  readonly user?: string | undefined;
}

/** The bounds are latin1 strings, which compare like their bytes. */
interface Span {
  readonly from: string;
  readonly to: string;
}

const firstKey = "\0";
const afterAllKeys = "\u0100";
/** The walk gives up after this many consecutive scans that failed without returning a key. */
const maxFailures = 3;

export class KeyWalk {
  readonly prefix: Uint8Array;
  /** The revision that is being read, or 0 before the first read. */
  revision: number;
  /** False if a compaction made the walk continue at a later revision. */
  isConsistent = true;
  /** True if the user may read only parts of the prefix. */
  isRestricted = false;
  readonly #options: KeyWalkOptions;
  readonly #client: Client;
  readonly #whole: Span;
  #cursor: string;

  constructor(options: KeyWalkOptions, client: Client) {
    this.#options = options;
    this.#client = client;
    this.prefix = options.prefix;
    this.revision = options.revision ?? 0;
    this.#cursor = latin1(options.from ?? options.prefix) || firstKey;
    this.#whole = { from: this.#cursor, to: boundOf(prefixEnd(this.prefix)) };
  }

  /** Yields the keys in chunks that are not empty. A walk can be read once. */
  async *chunks(keysOnly: boolean): AsyncGenerator<readonly KeyValue[], void> {
    const whole = this.#whole;
    try {
      yield* this.#read(whole, keysOnly);
    } catch (error) {
      for (const span of await this.#restrict(whole, error)) yield* this.#read(span, keysOnly);
    }
  }

  /** Returns the disjoint ranges that the walk covers, and the store's current revision. */
  async readableSpans(): Promise<{ spans: KeySpan[]; revision: number }> {
    const { kv } = this.#client;
    const whole = keySpanOf(this.#whole);
    try {
      // A server checks the permission before the revision, so this call visits no key.
      await kv.count(whole, { revision: Number.MAX_SAFE_INTEGER }).catch((error) => {
        if (!hasReason(error, "futureRevision")) throw error;
      });
      return { spans: [whole], revision: (await kv.count(whole.from)).revision };
    } catch (error) {
      const spans = (await this.#restrict(this.#whole, error)).map(keySpanOf);
      return { spans, revision: (await kv.count(spans[0]!.from)).revision };
    }
  }

  /** Skips the remaining keys under `prefix`, which must be a prefix of the last key returned. */
  skip(prefix: Uint8Array): void {
    this.#cursor = boundOf(prefixEnd(prefix));
  }

  /** Returns the readable parts of a span whose read has failed, or throws that error. */
  async #restrict(whole: Span, error: unknown): Promise<Span[]> {
    const { user } = this.#options;
    if (!user || !hasReason(error, "permissionDenied")) throw error;
    const spans = await permittedSpans(this.#client, user, whole);
    if (spans.length === 0) throw error;
    this.isRestricted = true;
    return spans;
  }

  async *#read(span: Span, keysOnly: boolean): AsyncGenerator<readonly KeyValue[], void> {
    const { timeoutMs } = this.#options;
    const { to } = keySpanOf(span);
    if (this.#cursor < span.from) this.#cursor = span.from;
    let failures = 0;
    while (this.#cursor < span.to) {
      const from = latin1Bytes(this.#cursor);
      if (this.revision === 0 || failures > 0) {
        // Unlike a stream, this call waits for a member that works, and logs in again if necessary.
        const { revision } = await this.#client.kv.count(from);
        this.revision ||= revision;
      }
      const options = { keysOnly, revision: this.revision, timeoutMs };
      try {
        let hasSkipped = false;
        for await (const kvs of scanKeys(this.#client, { from, to }, options)) {
          const last = kvs.at(-1);
          if (!last) continue;
          failures = 0;
          const next = `${latin1(last.key)}\0`;
          this.#cursor = next;
          yield kvs;
          hasSkipped = this.#cursor !== next;
          if (hasSkipped) break;
        }
        if (!hasSkipped) return;
      } catch (error) {
        if (!isResumable(error) || ++failures > maxFailures) throw error;
        if (isCompacted(error)) [this.revision, this.isConsistent] = [0, false];
      }
    }
  }
}

const resumableCodes: ReadonlySet<number> = new Set([
  Status.UNAVAILABLE,
  Status.DEADLINE_EXCEEDED,
  Status.UNAUTHENTICATED,
  // etcd sizes a chunk by the previous one, so large values after small ones can exceed the message
  // limit. A new scan starts with a small chunk.
  Status.RESOURCE_EXHAUSTED,
]);

function isResumable(error: unknown): boolean {
  if (isCompacted(error) || hasReason(error, "authOldRevision")) return true;
  return error instanceof PortalError && resumableCodes.has(error.code);
}

/**
 * Returns the parts of `whole` that the user may read, in order and without overlaps.
 * The store lets every user read their own account and roles.
 */
async function permittedSpans({ auth }: Client, user: string, whole: Span): Promise<Span[]> {
  const spans: Span[] = [];
  for (const role of (await auth.userGet(user)).roles) {
    for (const { type, key, rangeEnd } of (await auth.roleGet(role)).permissions) {
      const [start, end] = [latin1(key), boundOf(rangeEnd.length > 0 ? rangeEnd : keyAfter(key))];
      const from = start > whole.from ? start : whole.from;
      const to = end < whole.to ? end : whole.to;
      if (type !== "write" && from < to) spans.push({ from, to });
    }
  }
  const merged: Span[] = [];
  for (const span of spans.sort((a, b) => (a.from < b.from ? -1 : 1))) {
    const last = merged.at(-1);
    if (!last || span.from > last.to) merged.push(span);
    else if (span.to > last.to) merged[merged.length - 1] = { from: last.from, to: span.to };
  }
  return merged;
}

function keySpanOf({ from, to }: Span): KeySpan {
  return { from: latin1Bytes(from), to: latin1Bytes(to === afterAllKeys ? "\0" : to) };
}

function boundOf(rangeEnd: Uint8Array): string {
  return isOpenEnded(rangeEnd) ? afterAllKeys : latin1(rangeEnd);
}
