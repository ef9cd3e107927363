// Enforces the retention limits of topics.
//
// The store enforces the age limit, because each message is attached to a lease. Publishers enforce
// the count limit by deleting the messages with the lowest create revisions. A topic holds at most
// `messagesMax` messages, plus 10% for each publishing process.
//
// Retention ignores the timestamps in keys. They come from the publishers, and one wrong clock
// could otherwise delete the other publishers' messages.

import { inRootContext } from "../../../base/async/call-context.ts";
import { repeat } from "../../../base/async/repeat.ts";
import { type Logger, silentLogger } from "../../../base/log/logger.ts";
import { compare, type KeyspaceClient, type KeyValue, op } from "../../../client/index.ts";
import type { Clock, Timer } from "../../../io/time/clock.ts";
import { SharedLeases } from "../../store/shared-leases.ts";
import { decodeClaimState } from "./group-state.ts";
import type { LogDependencies } from "./log-reader.ts";
import { isFor, TopicKeys } from "./topic-keys.ts";

export interface RetentionOptions {
  readonly messagesMax: number;
  readonly ageMsMax: number;
}

interface TopicState {
  /** Number of messages published since the last trim. */
  count: number;
  /** The key at which the scan for messages without a lease resumes. */
  scanCursor: string;
}

const trimIntervalMs = 60_000;
const maxTopics = 10_000;
/** Maximum number of keys to delete per read. */
const maxDeleted = 1_000;
/** etcd allows 128 operations per transaction by default. */
const maxTxnOps = 100;
/** Ten years. Messages with a longer retention get no lease. */
const maxLeaseMs = 10 * 365 * 24 * 60 * 60 * 1_000;

export class Retention {
  readonly #options: RetentionOptions;
  readonly #client: KeyspaceClient;
  readonly #clock: Clock;
  readonly #log: Logger;
  readonly #leases: SharedLeases;
  readonly #published = new Map<string, TopicState>();
  #timer: Timer | undefined;

  constructor(options: RetentionOptions, dependencies: LogDependencies) {
    this.#options = options;
    this.#client = dependencies.client;
    this.#clock = dependencies.clock;
    this.#log = (dependencies.log ?? silentLogger).named("retention");
    this.#leases = new SharedLeases(dependencies);
  }

  /**
   * Must be awaited before each publish. It periodically trims the topic, so a fast publisher pays
   * for its own cleanup.
   */
  async beforePublishing(topic: string): Promise<void> {
    this.#timer ??= inRootContext(() =>
      repeat(this.#clock, trimIntervalMs, () => void this.#trimAll()),
    );
    const published = this.#stateOf(topic);
    published.count++;
    const { messagesMax } = this.#options;
    if (published.count >= Math.max(1, Math.floor(messagesMax / 10))) await this.trim(topic);
  }

  /** Calls `write` with the lease that enforces the age limit, or with 0 if there is none. */
  async withLease(write: (lease: bigint) => Promise<unknown>): Promise<void> {
    const { ageMsMax } = this.#options;
    if (ageMsMax <= maxLeaseMs) await this.#leases.write(Math.max(1, ageMsMax), write);
    else await write(0n);
  }

  /** Deletes the oldest messages above the count limit. Resolves to the number that remain. */
  async trim(topic: string): Promise<number> {
    const published = this.#stateOf(topic);
    published.count = 0;
    const keys = new TopicKeys(topic);
    await this.#attachMissingLeases(keys, published);
    const { messagesMax } = this.#options;
    for (;;) {
      const { count } = await this.#client.kv.count({ prefix: keys.log });
      if (count <= messagesMax) return count;
      const limit = Math.min(maxDeleted, count - messagesMax);
      const order = { sortBy: "createRevision", order: "ascending", keysOnly: true } as const;
      const oldest = await this.#client.getAll({ prefix: keys.log }, { ...order, limit });
      // Use the count from this read, because another process may have just trimmed the topic.
      const kvs = oldest.kvs.slice(0, Math.max(0, oldest.count - messagesMax));
      if (kvs.length === 0) return oldest.count;
      await this.#logUnread(topic, kvs);
      for (let i = 0; i < kvs.length; i += maxTxnOps) {
        const deletions = kvs.slice(i, i + maxTxnOps).map(({ key }) => op.delete(key));
        const txn = this.#client.txn().do(...deletions);
        await txn.commit({ repeatable: true });
      }
    }
  }

  close(): void {
    this.#timer?.cancel();
  }

  async #logUnread(topic: string, deleted: readonly KeyValue[]): Promise<void> {
    try {
      for (const [group, count] of await countUnread(this.#client, new TopicKeys(topic), deleted)) {
        this.#log.error(
          "deleting events that a group has not handled; raise messagesMax, or call forgetGroup",
          { topic, group, count },
        );
      }
    } catch (error) {
      // A publisher may lack permission to read the groups' keys.
      this.#log.warn("cannot read the positions of the groups", { topic, error });
    }
  }

  #stateOf(topic: string): TopicState {
    const known = this.#published.get(topic);
    if (known) return known;
    if (this.#published.size >= maxTopics) {
      for (const oldest of this.#published.keys()) {
        this.#published.delete(oldest);
        break;
      }
    }
    const published = { count: 0, scanCursor: "" };
    this.#published.set(topic, published);
    return published;
  }

  /**
   * Attaches a lease to messages that were published without one. Each call scans one page of the
   * topic.
   */
  async #attachMissingLeases({ log }: TopicKeys, published: TopicState): Promise<void> {
    if (this.#options.ageMsMax > maxLeaseMs) return;
    // "0" is the character after "/", so this is the end of the prefix range.
    const rest = { from: published.scanCursor || log, to: `${log.slice(0, -1)}0` };
    const { kvs, more } = await this.#client.getAll(rest, { limit: maxTxnOps, keysOnly: true });
    const [first] = kvs;
    if (first === undefined) return;
    const end = `${(kvs.at(-1) ?? first).keyText}\0`;
    published.scanCursor = more ? end : "";
    // etcd 3.7 omits leases from a keys-only read, so check them with a comparison.
    const haveLeases = compare.lease({ from: first.keyText, to: end }, "!=", 0n);
    if ((await this.#client.txn().when(haveLeases).commit()).succeeded) return;
    await this.withLease((lease) => {
      const puts = kvs.map(({ key }) => {
        const put = op.put(key, "", { lease, ignoreValue: true });
        return this.#client
          .txn()
          .when(compare.exists(key), compare.lease(key, "=", 0n))
          .do(put);
      });
      const txn = this.#client.txn().do(...puts);
      return txn.commit({ repeatable: true });
    });
  }

  async #trimAll(): Promise<void> {
    for (const [topic, published] of [...this.#published]) {
      try {
        const left = await this.trim(topic);
        if (left === 0 && published.count === 0) this.#published.delete(topic);
      } catch (error) {
        this.#log.warn("cannot delete old messages", { topic, error });
        return;
      }
    }
  }
}

/**
 * Determines which consumer groups lose messages when a topic is trimmed. Counts, for each group,
 * how many of `messages` it has not settled. Groups with none are omitted.
 */
async function countUnread(
  client: KeyspaceClient,
  keys: TopicKeys,
  messages: readonly KeyValue[],
): Promise<Map<string, number>> {
  const { kvs } = await client.getAll({ prefix: keys.groups });
  const known = new Map(kvs.map(({ keyText, text }) => [keyText, text]));
  const counts = new Map<string, number>();
  for (const [key, at] of known) {
    const [name = "", last] = key.slice(keys.groups.length).split("/");
    const group = last === "at" ? decodeGroup(name) : undefined;
    if (group === undefined) continue;
    const own = keys.group(group);
    const { length } = messages.filter(({ keyText, createRevision }) => {
      if (createRevision <= Number(at) || !isFor(keyText, group)) return false;
      const state = known.get(own.claimOn(createRevision));
      return state === undefined || !decodeClaimState(state, 0)?.isDone;
    });
    if (length > 0) counts.set(group, length);
  }
  return counts;
}

/** Returns undefined for a key segment that another program wrote. */
function decodeGroup(segment: string): string | undefined {
  try {
    return decodeURIComponent(segment);
  } catch {
    return undefined;
  }
}
